"""Questions about tables. Each is written twice: as the text of a graph, and as SQL that follows from the manual."""
