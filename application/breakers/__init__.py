"""Circuit breakers as the fleet uses them: a port, the shared state behind it, and what else may hold a call back."""
