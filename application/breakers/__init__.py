"""Circuit breakers and rate limits for external services, shared by all worker processes."""
