-- A deferred capture now runs a day before its authorization expires, instead of an hour. A timer that runs too early
-- reschedules itself, so making the queued timers due gives each its new time.

UPDATE step_runs SET due_at = now(), wake_at = now()
WHERE step = 'expire' AND part = 1 AND state = 'ready' AND due_at > now();
