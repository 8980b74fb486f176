-- A database that `orderwright-backup` restored under an earlier release waits for an operator, unless a process has run
-- since. That release cannot store that it waits, so the script has noted the last fencing token in the table's comment.

UPDATE installation SET events_oid = 0
WHERE obj_description('installation'::regclass, 'pg_class') = 'restored at epoch ' || pg_sequence_last_value('epochs');

COMMENT ON TABLE installation IS NULL;
