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

-- name: booked
SELECT s.command, e.type, e.schema, e.data::text
FROM unnest(%(streams)b::text[], %(values)b::text[]) AS s(stream, command)
CROSS JOIN LATERAL (SELECT k.id FROM commands k WHERE k.id = s.command LIMIT 1) AS used -- a new ID reads no events
CROSS JOIN LATERAL (
    SELECT own.type, own.schema, own.data FROM events own
    WHERE own.stream = s.stream AND own.meta ->> 'command_id' = used.id
    ORDER BY own.version DESC LIMIT 1) AS e

-- name: versions
WITH RECURSIVE found(stream, version) AS ( -- one index lookup per stream; '.' follows '-'
    SELECT 'stock.'::text COLLATE "C", 0
    UNION ALL
    SELECT n.stream, n.version FROM found f CROSS JOIN LATERAL (
        SELECT e.stream, e.version FROM events e WHERE e.stream < f.stream
        ORDER BY e.stream DESC, e.version DESC LIMIT 1) AS n
    WHERE n.stream > 'stock-')
SELECT stream, version FROM found WHERE version > 0

-- name: skus_like
-- The expression and the conditions are those of the index events_by_sku_spelling.
SELECT split_part(e.stream, '+', 2) FROM events e
WHERE e.version = 1 AND e.stream > 'stock-' AND e.stream < 'stock.'
  AND ltrim(lower(split_part(e.stream, '+', 2)), '0')
    = ANY (ARRAY(SELECT ltrim(lower(sku COLLATE "C"), '0') FROM unnest(%(skus)b::text[]) AS sku))

-- name: moved_by
SELECT s.stream
FROM unnest(%(streams)b::text[], %(values)b::timestamptz[]) AS s(stream, at)
CROSS JOIN LATERAL (
    SELECT FROM events e
    WHERE e.stream = s.stream AND e.recorded_at <= s.at
      AND (e.type IN ('StockReceived', 'StockShipped', 'StockSold', 'StockAdjusted', 'StockTransferred',
            'StockTrackingChanged')
        OR e.data ->> 'origin' <> '')
    ORDER BY e.version LIMIT 1) AS moved

-- name: versions_before
SELECT s.stream, coalesce((
    SELECT e.version FROM events e WHERE e.stream = s.stream AND e.recorded_at < s.at ORDER BY e.version DESC LIMIT 1), 0)
FROM unnest(%(streams)b::text[], %(values)b::timestamptz[]) AS s(stream, at)

-- name: bookings
SELECT s.stream, b.version, b.type, b.schema, b.data::text
FROM unnest(%(streams)b::text[], %(values)b::integer[]) AS s(stream, after)
CROSS JOIN LATERAL (
    SELECT e.position, e.version, e.type, e.schema, e.data FROM events e
    WHERE e.stream = s.stream AND e.version > s.after
      AND e.type NOT IN ('StockAllocated', 'StockShipped', 'AllocationReleased', 'StockBackordered', 'BackorderWithdrawn',
        'StockReservationChanged', 'StockSold')
    OFFSET 0) AS b
ORDER BY b.position

-- name: released_parcels
SELECT s.stream, r.parcels
FROM unnest(%(streams)b::text[], %(values)b::integer[]) AS s(stream, after)
CROSS JOIN LATERAL (
    SELECT array_agg(e.data ->> 'fulfillment_id') AS parcels FROM events e
    WHERE e.stream = s.stream AND e.version > s.after AND e.type = 'AllocationReleased') AS r
WHERE r.parcels IS NOT NULL

-- name: received
SELECT s.stream, s.delivery, r.units
FROM unnest(%(streams)b::text[], %(values)b::text[]) AS s(stream, delivery)
CROSS JOIN LATERAL (
    SELECT sum(CASE e.type WHEN 'StockReceived' THEN (e.data ->> 'quantity')::bigint ELSE 0 END)::bigint AS units
    FROM events e
    WHERE e.type IN ('StockExpected', 'StockReceived') AND (e.data ->> 'delivery') COLLATE "C" = s.delivery
      AND e.stream = s.stream) AS r
WHERE r.units IS NOT NULL

-- name: announcements
SELECT DISTINCT ON (e.stream) e.stream, e.type, e.schema, e.data::text FROM events e
WHERE e.type = 'StockExpected' AND (e.data ->> 'delivery') COLLATE "C" = %(delivery)s
ORDER BY e.stream, e.version

-- name: force_index_scans
SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)

-- name: warehouses
WITH RECURSIVE found(prefix) AS ( -- one index lookup per warehouse; ',' follows '+', and '.' follows '-'
    SELECT 'stock-'::text COLLATE "C"
    UNION ALL
    SELECT (SELECT split_part(min(e.stream), '+', 1) FROM events e WHERE e.stream > f.prefix || ',' AND e.stream < 'stock.')
    FROM found f WHERE f.prefix IS NOT NULL)
SELECT substr(prefix, 7) FROM found WHERE prefix > 'stock-'

-- name: cursor_key
SELECT uuid_send(cursor_key) FROM installation

-- name: recorded_events
SELECT e.position, e.stream, e.version, e.type, e.schema, e.data::text, e.meta::text, e.recorded_at
FROM events e
WHERE e.stream = %(stream)s AND e.version > %(after)s AND e.version <= %(up_to)s
ORDER BY e.version
