-- Older processes do not know the events that reverse a recorded payment or keep an excess.

SELECT end_older_processes();
