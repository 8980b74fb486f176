-- Older processes cannot read the event BankDetailsRecorded.

SELECT end_older_processes();
