-- The state of the read models that a migration has reset.

-- name: incomplete
SELECT c.model FROM checkpoints c GROUP BY c.model HAVING min(c.position) < max(c.refill_to) ORDER BY c.model
