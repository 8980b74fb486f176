-- Storage format 15. Older processes cannot read its events.

SELECT end_older_processes();
