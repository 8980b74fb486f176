"""Consume order submissions from the broker."""
