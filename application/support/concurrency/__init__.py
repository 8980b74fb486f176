"""Building blocks for concurrent and repeated work: backoff, batches, greenlets, jitter, caching, polling and locks."""
