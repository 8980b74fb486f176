-- Alert state and daily statistics for `orderwright alerts`.

-- name: read
SELECT n.notes::text FROM watch_notes n

-- name: write
INSERT INTO watch_notes AS n (notes) VALUES (%(notes)s::jsonb)
ON CONFLICT (only_one) DO UPDATE SET notes = excluded.notes, written_at = clock_timestamp()

-- Binary search for the last position before a time. Positions increase with time, closely enough for a summary.
-- name: position_before
WITH RECURSIVE search (low, high) AS (
    SELECT 0::bigint, (SELECT coalesce(max(e.position), 0) + 1 FROM events e)
    UNION ALL
    SELECT CASE WHEN m.is_before THEN m.middle ELSE s.low END, CASE WHEN m.is_before THEN s.high ELSE m.middle END
    FROM search s
    CROSS JOIN LATERAL (
        SELECT (s.low + s.high) / 2 AS middle, (
            SELECT e.recorded_at < %(moment)s
            FROM events e WHERE e.position >= (s.low + s.high) / 2
            ORDER BY e.position LIMIT 1) AS is_before) AS m
    WHERE s.high - s.low > 1)
SELECT s.low FROM search s WHERE s.high - s.low <= 1

-- name: event_totals
SELECT CASE
        WHEN e.type = 'OrderPlaced' THEN 'accepted'
        WHEN e.type = 'OrderClosed' THEN CASE e.data ->> 'outcome' WHEN 'cancelled' THEN 'cancelled' ELSE 'closed' END
        WHEN e.type = 'Captured' THEN 'captured'
        ELSE 'refunded'
    END,
    coalesce(e.data #>> '{amount,currency}', ''), count(*),
    coalesce(sum((e.data #>> '{amount,amount}')::bigint * CASE e.type WHEN 'RefundBounced' THEN -1 ELSE 1 END),
        0)::bigint
FROM events e
WHERE e.position > %(after)s AND e.position <= %(up_to)s
  AND (e.type IN ('OrderPlaced', 'OrderClosed', 'Captured', 'Refunded', 'RefundBounced')
    OR e.type = 'RefundSettled' AND e.data ->> 'how' = 'elsewhere')
GROUP BY 1, 2

-- name: waiting
SELECT s.stage, count(*), min(s.updated_at)
FROM order_summary_v1 s
WHERE s.stage = ANY (%(stages)s::text[])
GROUP BY s.stage

-- Returns no row if the role may not read the setting.
-- name: data_directory
SELECT s.setting FROM pg_settings s WHERE s.name = 'data_directory'
