-- The one migration of 0.12.0. It ends all earlier releases, which would report the dropped functions as missing.
-- Stored format 41 has two wordings of a hold's needs-attention item, so `migrate up` or a projector recomputes the items.

-- Only releases up to 0.10.0 call these.
DROP FUNCTION append_units, change_work, claim_runs;

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

UPDATE checkpoints SET position = 0 WHERE model = 'attention' AND position IS NOT NULL;

INSERT INTO checkpoints (name, refill_to)
SELECT 'attention', max(e.position) FROM events e HAVING max(e.position) IS NOT NULL
ON CONFLICT (name) DO UPDATE SET refill_to = excluded.refill_to;

-- A replay that an older release is still running must fail, because its tables follow the old rules.
DROP TABLE IF EXISTS orderwright_build.attention_orders_v1, orderwright_build.attention_items_v1;

DELETE FROM projection_versions WHERE slot = 'build' AND name = 'attention';

SELECT end_older_processes();
