"""Use cases that read state."""
