-- The jobs of custom steps whose calls a worker cannot stop.

-- name: mark_overdue
UPDATE step_runs r SET overdue_epoch = r.epoch
WHERE (r.order_id, r.step, r.part, r.ordinal, r.epoch) = (%(order_id)s, %(step)s, %(part)s, %(ordinal)s, %(epoch)s)

-- name: reclaim
-- If the job was requeued as an orphan, that removed an attempt and added a crash.
UPDATE step_runs r
SET state = 'running', holder = %(holder)s, epoch = nextval('epochs'), parked_on = NULL, lost_by = NULL,
    attempts = CASE WHEN r.state = 'ready' THEN r.attempts + 1 ELSE r.attempts END,
    crashes = CASE WHEN r.lost_by = ANY (%(former)s::integer[]) THEN greatest(r.crashes - 1, 0) ELSE r.crashes END
WHERE (r.order_id, r.step, r.part, r.ordinal) = (%(order_id)s, %(step)s, %(part)s, %(ordinal)s)
  AND (r.state = 'ready' OR r.holder = ANY (%(former)s::integer[]))
RETURNING r.attempts, r.epoch, r.crashes, r.failed_at[1], r.dependency, r.is_checkout
