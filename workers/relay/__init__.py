"""The relay, which schedules retries and timers and requeues abandoned jobs."""
