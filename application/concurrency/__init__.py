"""Building blocks for concurrent and repeated work: backoff, batches, greenlets, jitter and caching."""
