"""The base of the sources for files that are not made of lines, and its reader."""
