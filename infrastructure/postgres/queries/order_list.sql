-- Fragments of the order list query, assembled by `order_list.py`. Each subquery reads up to a page from one index,
-- newest first, so the cost of a page barely depends on the number of orders. {conditions} are the remaining filters.

-- name: page
WITH unknown_skus AS MATERIALIZED (SELECT u.order_id, u.sku FROM ({unknown_skus}) AS u),
    needed_transfers AS MATERIALIZED (SELECT t.order_id FROM ({needed_transfers}) AS t)
SELECT s.order_id, s.customer_id, s.country, s.currency, s.payment, s.fulfillment, s.holds, s.stage, s.outcome, s.risk,
    s.cancelling, s.cancel_reason, s.failed_steps, s.total, s.authorized, s.captured, s.voided, s.refunded, s.lines,
        s.units,
    s.units_cancelled, s.units_backordered, s.units_shipped, s.units_delivered, s.parcels, s.parcel_details,
    s.placed_at, s.updated_at, s.placed_position, s.position, s.last_event,
    s.paid, s.returned, s.payment_phase, s.is_payment_routine, s.awaited, s.decline_code, s.channel, s.tags,
    ARRAY(SELECT ARRAY[i.kind, i.tag, '', coalesce(jsonb_path_query_array(i.actions, '$[*].hold') ->> 0, ''),
            i.parts ->> 'tag', '0', '0']
        FROM ({order_items}) AS i WHERE i.order_id = s.order_id ORDER BY i.kind DESC, i.key)
        || ARRAY(SELECT ARRAY[i.kind, i.tag, i.step, i.dependency, NULL, i.part::text, i.ordinal::text]
            FROM ({job_items}) AS i WHERE i.order_id = s.order_id ORDER BY i.tag)
        || CASE WHEN s.units_backordered > 0 AND s.order_id IN (SELECT order_id FROM unknown_skus)
            THEN ARRAY(
                SELECT DISTINCT ARRAY['unknown_sku',
                    CASE WHEN u.sku = ANY (%(supplied)s::text[]) THEN 'cannot ship' ELSE 'unknown SKU' END,
                    '', '', NULL, '0', '0']
                FROM unknown_skus u WHERE u.order_id = s.order_id) END
        || CASE WHEN s.units_backordered > 0 AND s.order_id IN (SELECT order_id FROM needed_transfers)
            THEN ARRAY[ARRAY['transfer_needed', 'needs a transfer', '', '', NULL, '0', '0']] END
        || CASE WHEN s.outcome IS NULL THEN ARRAY(
            SELECT ARRAY[i.kind, i.tag, '', '', NULL, '0', '0']
            FROM ({late_parcels}) AS i WHERE i.order_id = s.order_id ORDER BY i.parcel) END
FROM (
    SELECT f.placed_position FROM (
        {ways}
    ) AS f
    ORDER BY f.placed_position DESC
    LIMIT %(limit)s) AS found
JOIN order_summary_v1 s USING (placed_position)
ORDER BY s.placed_position DESC

-- The lowest and highest position of the orders placed on the UTC days of a period, with two index lookups per day.
-- `placed_at` comes from the submitter's process, so it does not always increase with the position.
-- name: period_positions
WITH RECURSIVE days (day, first) AS (
    SELECT coalesce((%(placed_from)s::timestamptz AT TIME ZONE 'UTC')::date - 1, '-infinity'), NULL::bigint
    UNION ALL
    SELECT n.day, n.placed_position FROM days d CROSS JOIN LATERAL (
        SELECT (s.placed_at AT TIME ZONE 'UTC')::date AS day, s.placed_position FROM order_summary_v1 s
        WHERE (s.placed_at AT TIME ZONE 'UTC')::date > d.day ORDER BY 1, 2 LIMIT 1) AS n
    WHERE n.day::timestamp AT TIME ZONE 'UTC' < coalesce(%(placed_before)s::timestamptz, 'infinity'))
SELECT coalesce(min(d.first), 0), coalesce(max(l.placed_position), 0)
FROM days d CROSS JOIN LATERAL (
    SELECT (s.placed_at AT TIME ZONE 'UTC')::date AS day, s.placed_position FROM order_summary_v1 s
    WHERE (s.placed_at AT TIME ZONE 'UTC')::date <= d.day ORDER BY 1 DESC, 2 DESC LIMIT 1) AS l
WHERE d.first IS NOT NULL

-- name: newest
(SELECT s.placed_position FROM order_summary_v1 s WHERE {conditions} ORDER BY s.placed_position DESC LIMIT %(limit)s)

-- name: few
(SELECT s.placed_position FROM (SELECT * FROM order_summary_v1 s WHERE {narrow} OFFSET 0) AS s WHERE {conditions}
ORDER BY s.placed_position DESC LIMIT %(limit)s)

-- name: latest
(SELECT s.placed_position
FROM (
    SELECT * FROM order_summary_v1 s
    WHERE s.placed_position < coalesce(%(before)s, 9223372036854775807) AND s.placed_position >= coalesce(%(oldest)s, 0)
    ORDER BY s.placed_position DESC LIMIT %(looked_through)s) AS s
WHERE {conditions} AND (SELECT count(*)
FROM (SELECT FROM order_summary_v1 s WHERE {narrow} LIMIT %(many)s) AS m) = %(many)s
ORDER BY s.placed_position DESC LIMIT %(limit)s)

-- name: by_sku
(SELECT a.placed_position FROM order_articles_v1 a JOIN order_summary_v1 s USING (placed_position)
WHERE a.sku = %(sku)s AND a.placed_position < coalesce(%(before)s, 9223372036854775807)
  AND a.placed_position >= coalesce(%(oldest)s, 0) AND {conditions}
ORDER BY a.placed_position DESC LIMIT %(limit)s)

-- Reads the newest orders for each combination of statuses. Most combinations are empty.
-- name: by_status
(SELECT one.placed_position
FROM unnest({payment}::text[]) AS p(payment)
CROSS JOIN unnest({fulfillment}::text[]) AS f(fulfillment)
CROSS JOIN unnest({stage}::text[]) AS g(stage)
CROSS JOIN LATERAL (
    SELECT s.placed_position FROM order_summary_v1 s
    WHERE s.payment = p.payment AND s.fulfillment = f.fulfillment AND s.stage = g.stage AND {conditions}
    ORDER BY s.placed_position DESC LIMIT %(limit)s) AS one
ORDER BY one.placed_position DESC LIMIT %(limit)s)

-- The sources of the needs-attention list; see attention.sql.
-- name: with_order_items
(SELECT DISTINCT i.placed_position FROM ({order_items}) AS i
WHERE i.placed_position < coalesce(%(before)s, 9223372036854775807)
  AND (SELECT true FROM order_summary_v1 s WHERE s.placed_position = i.placed_position AND {conditions})
ORDER BY i.placed_position DESC LIMIT %(limit)s)

-- name: job_items
SELECT kind, order_id, tag, step, dependency, part, ordinal FROM ({dead_letters}) AS d
UNION ALL SELECT kind, order_id, tag, step, dependency, part, ordinal FROM ({overdue_calls}) AS c
UNION ALL SELECT kind, order_id, tag, step, dependency, part, ordinal FROM ({missing_steps}) AS m
UNION ALL SELECT kind, order_id, 'damaged data', '', '', 0, 0 FROM ({damaged_orders}) AS a
UNION ALL SELECT kind, order_id, tag, '', '', 0, 0 FROM ({unallocated_orders}) AS u WHERE %(stalled)s

-- name: with_live_items
(SELECT s.placed_position FROM order_summary_v1 s
WHERE s.order_id = ANY (ARRAY(
    SELECT i.order_id FROM ({job_items}) AS i
    UNION ALL SELECT order_id FROM unknown_skus
    UNION ALL SELECT i.order_id FROM ({late_parcels}) AS i
    UNION ALL SELECT order_id FROM needed_transfers))
  AND {conditions}
ORDER BY s.placed_position DESC LIMIT %(limit)s)

-- name: period_totals
SELECT s.currency, count(*), (sum(s.total) FILTER (WHERE s.units_cancelled = 0))::bigint,
    coalesce(array_agg(s.order_id) FILTER (WHERE s.units_cancelled > 0 AND s.fulfillment <> 'cancelled'), '{{}}')
FROM order_summary_v1 s WHERE {conditions}
GROUP BY s.currency ORDER BY 2 DESC, 1

-- Reads only the orders in the partial index on `awaited > 0`. LIMIT forces one event lookup for each of them.
-- name: open_amounts
SELECT s.currency, count(*), sum(s.awaited)::bigint, max(age.days),
    coalesce(sum(s.awaited) FILTER (WHERE age.days <= 30), 0)::bigint,
    coalesce(sum(s.awaited) FILTER (WHERE age.days BETWEEN 31 AND 60), 0)::bigint,
    coalesce(sum(s.awaited) FILTER (WHERE age.days > 60), 0)::bigint
FROM order_summary_v1 s
LEFT JOIN LATERAL (
    SELECT (e.data ->> 'ordered_at')::timestamptz AS at FROM events e WHERE e.position = s.placed_position LIMIT 1
) AS ordered ON true
CROSS JOIN LATERAL (SELECT greatest(0, extract(day FROM now() - coalesce(ordered.at, s.placed_at)))::int AS days) AS age
WHERE {conditions}
GROUP BY s.currency ORDER BY 2 DESC, 1

-- name: count_in_stages
SELECT count(*) FROM order_summary_v1 s WHERE s.stage = ANY (%(stages)s::text[]) AND {conditions}

-- The newest events that match a search. The keys must equal the expressions of the indexes `events_by_order_number`
-- and `events_by_tracking_number`. With `=` instead of BETWEEN, the planner could scan all events by position.
-- name: search
SELECT found.stream, found.tracking FROM (
    (SELECT e.stream, e.position, '' AS tracking FROM (
        SELECT stream, position, rtrim(coalesce(
            substring(reverse(regexp_replace(stream, '%%..', '-', 'g')), '[0-9]{3,}'),
            substring(reverse(regexp_replace(stream, '%%..', '-', 'g')), '[0-9]+')), '0') AS key
        FROM events WHERE type = 'OrderPlaced') AS e
    WHERE e.key BETWEEN rtrim(reverse(%(number)s::text), '0') AND rtrim(reverse(%(number)s::text), '0')
    ORDER BY e.key DESC, e.position DESC LIMIT %(limit)s)
    UNION ALL
    SELECT one.stream, one.position, t.key FROM unnest(%(tracking)s::text[]) AS t(key) CROSS JOIN LATERAL (
        SELECT e.stream, e.position FROM (
            SELECT stream, position,
                left(upper(regexp_replace((data ->> 'tracking') COLLATE "C", '[^0-9A-Za-z]', '', 'g')), 100) AS key
            FROM events
            WHERE type IN ('LabelPurchased', 'TrackingNamed', 'TrackingCorrected', 'SentAnyway', 'ReturnLabelPurchased')
        ) AS e
        WHERE e.key BETWEEN left(t.key, 100) AND left(t.key, 100)
        ORDER BY e.key DESC, e.position DESC LIMIT %(limit)s) AS one
) AS found
ORDER BY found.position DESC LIMIT %(limit)s
