-- Storage format 14. Older processes cannot read the event CommentAdded.

SELECT end_older_processes();
