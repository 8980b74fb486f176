"""Interrupt blocking socket calls, at a deadline or from another thread."""
