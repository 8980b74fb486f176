"""The step worker, which claims queued jobs and executes order processing steps such as capturing a payment."""
