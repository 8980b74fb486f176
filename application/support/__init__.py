"""Small utilities without business logic: backoff, deadlines, logging and text files."""
