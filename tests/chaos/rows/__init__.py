"""The scenarios of the fault matrix, by component."""
