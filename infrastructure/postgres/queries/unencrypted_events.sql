-- Encrypts personal data that earlier releases stored in plain text. Advisory locks: see 0003_read_models.sql.

-- name: is_owner
SELECT pg_has_role(c.relowner, 'USAGE') FROM pg_class c WHERE c.oid = 'events'::regclass

-- Stops at the read model's checkpoint, so that the projector continues from encrypted data. Notes written by the
-- system are not personal data.
-- name: events
SELECT e.position, e.stream, e.type, e.schema, e.data::text
FROM events e
WHERE e.position > %(after)s
  AND e.position <= (
      SELECT coalesce(min(c.position), 9223372036854775807) FROM checkpoints c WHERE c.model = 'order_summary'
          AND c.position IS NOT NULL)
  AND (e.type = 'OrderPlaced' AND (e.schema = 1 OR e.data #>> '{person,owner}' = '')
      OR e.type = ANY (%(noted)s) AND jsonb_typeof(e.data -> 'note') = 'string'
          AND e.data ->> 'note' NOT IN ('', 'erased')
          AND NOT e.data ->> 'by' = ANY (%(programs)s))
ORDER BY e.position
LIMIT %(limit)s

-- name: customers
SELECT substr(e.stream, 7), e.data ->> 'customer'
FROM events e
WHERE e.stream = ANY (SELECT 'order-' || o FROM unnest(%(orders)s::text[]) AS o) AND e.version = 1 AND e.schema > 1

-- name: dead_letter_owners
SELECT d.id, d.owner FROM dead_letters d WHERE d.id = ANY (%(ids)s::bigint[]) AND d.owner IS NOT NULL

-- name: begin
SELECT set_config('orderwright.sealing', 'on', true), pg_advisory_xact_lock(7303, hashtext('order_summary'))

-- name: replace
UPDATE events e SET data = n.data::jsonb, schema = n.schema
FROM unnest(%(positions)s::bigint[], %(schemas)s::smallint[], %(data)s::text[]) AS n(position, schema, data)
WHERE e.position = n.position

-- name: rename
UPDATE order_summary_v1 s SET customer_id = n.owner
FROM unnest(%(orders)s::text[], %(owners)s::text[]) AS n(order_id, owner)
WHERE s.order_id = n.order_id

-- name: record
INSERT INTO sealings (first_position, last_position, events) VALUES (%(first)s, %(last)s, %(events)s)
