"""Pytest plugins that categorize tests, set random seeds and list the failed tests that may be retried."""
