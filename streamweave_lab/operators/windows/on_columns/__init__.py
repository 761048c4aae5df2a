"""Windows that take columns. Their state is that of rows, so they can change between the two with every batch."""
