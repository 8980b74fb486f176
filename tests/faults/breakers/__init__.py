"""A seeded simulation of circuit breakers under outages, slow and flaky services, and failing orders."""
