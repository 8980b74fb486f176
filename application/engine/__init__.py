"""The processing engine: load orders, run their steps, append the resulting events and schedule the next jobs."""
