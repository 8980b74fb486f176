"""Measure how several workers share a burst of slow calls, beside Celery."""
