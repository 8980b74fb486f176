-- An operator can add a custom step to an open order, or repeat a finished one. `CustomStepsPlanned` and
-- `CustomStepWithdrawn` record the reason in new schemas, which older processes cannot read.

SELECT end_older_processes();
