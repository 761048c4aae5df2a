"""Write graphs as Mermaid text, and read them back."""
