"""The source HTTP, which asks a web API again and again."""
