-- Stock snapshots, and stock events without their metadata.

-- name: snapshots
SELECT s.stream, s.version, s.state::text
FROM stock_snapshots s
WHERE s.stream = ANY (%(streams)b::text[]) AND s.format = %(format)s
  AND s.position = (SELECT e.position FROM events e WHERE e.stream = s.stream AND e.version = s.version)

-- name: save_snapshots
INSERT INTO stock_snapshots AS s (stream, version, position, format, state)
SELECT k.stream, k.version, k.position, %(format)s, k.state::json
FROM (
    SELECT n.stream, n.version, n.state,
        (SELECT e.position FROM events e WHERE e.stream = n.stream AND e.version = n.version) AS position
    FROM unnest(%(streams)b::text[], %(versions)b::integer[], %(states)b::text[]) AS n(stream, version, state)) AS k
WHERE k.position IS NOT NULL
ORDER BY k.stream -- a fixed order prevents deadlocks
ON CONFLICT (stream) DO UPDATE
SET version = excluded.version, position = excluded.position, format = excluded.format, state = excluded.state

-- name: events
SELECT e.stream, e.type, e.schema, e.data
FROM events_of_stocks(%(streams)b::text[], %(after)b::integer[], %(most)s::integer) AS e

-- name: snapshot_streams
SELECT s.stream FROM stock_snapshots s WHERE s.stream > %(after)s AND s.format = %(format)s
ORDER BY s.stream LIMIT %(limit)s

-- name: booked_quantities
SELECT s.stream, e.quantity
FROM unnest(%(streams)b::text[], %(commands)b::text[]) AS s(stream, command)
CROSS JOIN LATERAL (SELECT k.id FROM commands k WHERE k.id = s.command LIMIT 1) AS used -- a new ID reads no events
CROSS JOIN LATERAL (
    SELECT (own.data ->> 'quantity')::bigint AS quantity FROM events own
    WHERE own.stream = s.stream AND own.meta ->> 'command_id' = used.id
    ORDER BY own.version DESC LIMIT 1) AS e

-- name: force_index_scans
SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)

-- name: warehouses
WITH RECURSIVE found(prefix) AS ( -- one index lookup per warehouse; ',' follows '+', and '.' follows '-'
    SELECT 'stock-'::text COLLATE "C"
    UNION ALL
    SELECT (SELECT split_part(min(e.stream), '+', 1) FROM events e WHERE e.stream > f.prefix || ',' AND e.stream < 'stock.')
    FROM found f WHERE f.prefix IS NOT NULL)
SELECT substr(prefix, 7) FROM found WHERE prefix > 'stock-'
