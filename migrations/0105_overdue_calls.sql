-- A worker now keeps a custom step's job until its call has ended. It marks a call that has exceeded its time limit, for
-- the needs-attention list. The mark applies only while `overdue_epoch` equals `epoch`, so it ends with the claim.

ALTER TABLE step_runs ADD COLUMN overdue_epoch bigint;
