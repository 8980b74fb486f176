"""The step worker, which claims jobs (step runs), executes order steps and calls external services."""
