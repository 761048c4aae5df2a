"""Look at what a node holds, without changing it, and in steps so short that its run can go on."""
