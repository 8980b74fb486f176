"""Measure how long a customer waits for a payment beside an order file, and the cost of callbacks."""
