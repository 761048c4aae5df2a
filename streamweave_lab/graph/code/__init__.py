"""Tell whether two pieces of the user's code are the same, wherever and whenever they were compiled."""
