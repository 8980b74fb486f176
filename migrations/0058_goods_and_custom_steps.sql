-- Older processes cannot read the events of format 10, and would ship orders past their custom steps and named holds.

SELECT end_older_processes();
