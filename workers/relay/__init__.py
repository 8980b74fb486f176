"""The relay: a background process that notifies workers of due jobs and requeues the jobs of crashed workers."""
