-- `ReturnCredited` and `CancellationRequested` have new schemas, which older workers cannot read.

SELECT end_older_processes();
