-- The progress of connected shops, and the queue of their orders to read.

-- name: cursor
SELECT s.start, s.connected_at, s.position, s.swept_at FROM shops s WHERE s.name = %(shop)s

-- name: save_cursor
INSERT INTO shops AS s (name, start, connected_at, position, swept_at)
VALUES (%(shop)s, %(start)s, %(connected_at)s, %(position)s, %(swept_at)s)
ON CONFLICT (name) DO UPDATE
SET start = excluded.start, position = excluded.position, swept_at = excluded.swept_at,
    listed_at = CASE WHEN %(is_current)s THEN clock_timestamp() ELSE s.listed_at END

-- name: save_error
UPDATE shops SET error = %(error)s, stock_error = CASE WHEN %(stock)s THEN stock_error ELSE '' END WHERE name = %(shop)s

-- name: save_stock_error
UPDATE shops s
SET stock_error = %(error)s, stock_published_at = CASE %(error)s WHEN '' THEN clock_timestamp() ELSE s.stock_published_at END
WHERE s.name = %(shop)s

-- name: enqueue
INSERT INTO shop_orders AS o (shop, shop_order_id, modified_at, due_at)
SELECT %(shop)s, n.id, CASE WHEN n.at < %(final_before)s THEN n.at END, clock_timestamp()
FROM unnest(%(ids)s::text[], %(times)s::timestamptz[]) AS n(id, at)
ON CONFLICT (shop, shop_order_id) DO UPDATE
SET modified_at = excluded.modified_at, is_unread = true, due_at = least(o.due_at, excluded.due_at)
WHERE (o.modified_at = excluded.modified_at) IS NOT TRUE

-- name: wake
INSERT INTO shop_orders (shop, shop_order_id, due_at)
SELECT s.name, %(id)s, clock_timestamp() FROM shops s WHERE s.name = %(shop)s
ON CONFLICT (shop, shop_order_id) DO UPDATE SET due_at = excluded.due_at

-- name: wake_orders
UPDATE shop_orders o SET due_at = least(o.due_at, clock_timestamp())
WHERE o.order_id = ANY (%(orders)s::text[]) AND o.order_id <> '' AND o.shop = %(shop)s

-- name: wake_problems
UPDATE shop_orders o SET due_at = least(o.due_at, clock_timestamp())
WHERE o.shop = %(shop)s AND o.due_at IS NOT NULL AND (o.problem <> '' OR o.failures > 0)

-- name: decide
WITH decided AS (
    UPDATE shop_orders o SET decision = %(decision)s, problem = '', problem_since = NULL, due_at = clock_timestamp()
    WHERE o.shop = %(shop)s AND o.order_id = '' AND o.decision = ANY (%(earlier)s::text[])
      AND (o.shop_order_id = ANY (%(ids)s::text[]) OR (%(ids)s::text[] IS NULL AND o.problem_since IS NOT NULL))
    RETURNING o.shop, o.shop_order_id, o.decision),
audited AS (
    INSERT INTO web_openings (who, what)
    SELECT %(actor)s, 'chose to ' || decision || ' order ' || shop_order_id || ' of the shop ' || shop FROM decided)
SELECT shop_order_id FROM decided

-- name: confirm_restock
WITH confirmed AS (
    UPDATE shop_orders o
    SET confirmed_restock = o.listed_restock, listed_restock = NULL, problem = '', problem_since = NULL,
        due_at = clock_timestamp()
    WHERE (o.shop, o.shop_order_id) = (%(shop)s, %(id)s) AND o.problem <> '' AND o.listed_restock IS NOT NULL
    RETURNING o.shop, o.shop_order_id)
INSERT INTO web_openings (who, what)
SELECT %(actor)s, 'chose to restock the return of order ' || shop_order_id || ' of the shop ' || shop FROM confirmed
RETURNING id

-- name: numbered
-- The first comparison uses the index `shop_orders_by_number`.
SELECT n.number, o.order_id FROM unnest(%(numbers)s::text[]) AS n(number) CROSS JOIN LATERAL (
    SELECT o.order_id FROM shop_orders o
    WHERE o.number <> '' AND ltrim(regexp_replace(o.number, '[^0-9]', '', 'g'), '0')
            = ltrim(regexp_replace(n.number, '[^0-9]', '', 'g'), '0')
      AND upper(o.number) = upper(n.number) OFFSET 0) AS o

-- name: by_number
WITH numbered AS (
    SELECT o.order_id FROM shop_orders o
    WHERE o.number <> '' AND ltrim(regexp_replace(o.number, '[^0-9]', '', 'g'), '0')
            = ltrim(regexp_replace(%(text)s::text, '[^0-9]', '', 'g'), '0')
      AND (upper(o.number) = upper(%(text)s) OR %(text)s ~ '^0*[1-9][0-9]*$')
    LIMIT %(limit)s)
SELECT %(order)s::text WHERE EXISTS (SELECT FROM numbered)
  AND EXISTS (SELECT FROM events e WHERE e.stream = 'order-' || %(order)s)
UNION ALL
SELECT n.order_id FROM numbered n WHERE n.order_id <> %(order)s

-- name: numbers
SELECT o.order_id, o.number FROM shop_orders o
WHERE o.order_id = ANY (%(orders)s::text[]) AND o.order_id <> '' AND o.number <> ''

-- name: due
-- The subquery makes the time a constant, which the index can use.
SELECT d.* FROM unnest(ARRAY[false, true]) AS k(is_new) CROSS JOIN LATERAL (
    SELECT {columns} FROM shop_orders o
    WHERE o.shop = %(shop)s AND (o.order_id = '') = k.is_new AND o.due_at <= (SELECT clock_timestamp())
      AND (NOT %(only_changed)s OR (o.failures = 0 AND (k.is_new OR o.is_unread)))
    ORDER BY o.due_at LIMIT %(limit)s) AS d
LIMIT %(limit)s

-- name: pending
SELECT o.shop_order_id FROM shop_orders o
WHERE o.shop = %(shop)s AND o.due_at IS NOT NULL AND (o.due_at <= clock_timestamp() OR o.problem <> '')
UNION
SELECT o.shop_order_id FROM shop_orders o
WHERE o.order_id = ANY (%(orders)s::text[]) AND o.order_id <> '' AND o.shop = %(shop)s

-- name: columns
o.shop_order_id, o.order_id, o.due_at, o.failures, o.writing, o.writing_until, o.uncounted, o.included, o.problem,
    o.decision, o.number, o.listed_restock, o.confirmed_restock

-- name: rows
SELECT {columns} FROM shop_orders o WHERE o.shop = %(shop)s AND o.shop_order_id = ANY (%(ids)s::text[])

-- name: latest_imports
SELECT {columns} FROM shop_orders o WHERE o.shop = %(shop)s AND o.order_id <> ''
ORDER BY length(o.shop_order_id) DESC, o.shop_order_id DESC LIMIT %(limit)s

-- name: save
UPDATE shop_orders o
SET order_id = %(order_id)s, failures = %(failures)s, writing = %(writing)s, writing_until = %(writing_until)s,
    uncounted = %(uncounted)s, included = %(included)s, is_unread = o.is_unread AND %(failures)s > 0,
    decision = CASE WHEN o.decision IN ('', 'pending') THEN %(decision)s ELSE o.decision END, number = %(number)s,
    listed_restock = %(listed_restock)s,
    problem = %(problem)s, problem_since = CASE WHEN %(problem)s <> '' THEN coalesce(o.problem_since, clock_timestamp()) END,
    due_at = CASE WHEN o.due_at > %(due_at)s AND o.due_at <= clock_timestamp() AND %(failures)s = 0 THEN o.due_at
        ELSE clock_timestamp() + %(delay)s::interval END
WHERE (o.shop, o.shop_order_id) = (%(shop)s, %(shop_order_id)s)

-- name: has_unread
SELECT EXISTS (
    SELECT FROM shop_orders o WHERE o.shop = %(shop)s AND o.due_at IS NOT NULL AND (o.is_unread OR o.writing > 0))

-- name: units
SELECT o.shop, {columns} FROM shop_orders o WHERE o.uncounted IS NOT NULL OR o.included IS NOT NULL

-- name: unshipped_orders
-- The read model can lag, so the open orders that it has not seen come from the log.
SELECT s.order_id FROM order_summary_v1 s
WHERE s.stage = ANY (%(stages)s::text[]) AND s.units > s.units_cancelled + s.units_shipped
UNION
SELECT e.data ->> 'order_id' FROM events e
WHERE e.position > (SELECT coalesce(min(c.position), 0) FROM checkpoints c WHERE c.model = 'order_summary')
  AND e.type = 'OrderPlaced'
  AND NOT EXISTS (SELECT FROM events closed WHERE closed.stream = e.stream AND closed.type = 'OrderClosed')
UNION
SELECT a.order_id FROM order_summary_set_aside_v1 a
WHERE NOT EXISTS (SELECT FROM events closed WHERE closed.stream = 'order-' || a.order_id AND closed.type = 'OrderClosed')

-- name: products
SELECT p.shop, p.product_id, p.sku, p.shop_sku FROM shop_products p
WHERE p.shop = %(shop)s AND p.product_id = ANY (%(ids)s::text[])

-- name: all_products
SELECT p.shop, p.product_id, p.sku, p.shop_sku FROM shop_products p ORDER BY p.shop, p.product_id

-- name: save_products
INSERT INTO shop_products (shop, product_id, sku, shop_sku)
SELECT r.fields ->> 0, r.fields ->> 1, r.fields ->> 2, r.fields ->> 3 FROM jsonb_array_elements(%(rows)s) AS r(fields)
ON CONFLICT (shop, product_id) DO UPDATE SET sku = excluded.sku, shop_sku = excluded.shop_sku

-- name: stock_rows
SELECT s.sku, s.state::text FROM shop_stock s
WHERE s.shop = %(shop)s AND (%(skus)s::text[] IS NULL OR s.sku = ANY (%(skus)s::text[]))

-- name: save_stock_rows
INSERT INTO shop_stock (shop, sku, state)
SELECT %(shop)s, r.state ->> 'sku', r.state FROM jsonb_array_elements(%(rows)s) AS r(state)
ON CONFLICT (sku, shop) DO UPDATE SET state = excluded.state

-- name: weights
SELECT s.sku, max((s.state ->> 'weight_g')::bigint) FROM shop_stock s
WHERE s.sku = ANY (%(skus)s::text[]) AND s.state ? 'weight_g' GROUP BY s.sku

-- name: deductions
SELECT d.shop_order_id, d.units FROM shop_deductions d
WHERE d.shop = %(shop)s AND d.shop_order_id = ANY (%(ids)s::text[])

-- name: latest_order
SELECT d.shop_order_id FROM shop_deductions d WHERE d.shop = %(shop)s
ORDER BY length(d.shop_order_id) DESC, d.shop_order_id DESC LIMIT 1

-- name: save_deductions
INSERT INTO shop_deductions (shop, shop_order_id, units)
SELECT %(shop)s, d.key, d.value FROM jsonb_each(%(deductions)s) AS d
ON CONFLICT (shop, shop_order_id) DO UPDATE SET units = excluded.units

-- name: forget_stock
WITH deductions AS (DELETE FROM shop_deductions WHERE shop = %(shop)s),
variations AS (DELETE FROM shop_variations WHERE shop = %(shop)s)
DELETE FROM shop_stock WHERE shop = %(shop)s

-- name: notice_restore
SELECT notice_history()

-- name: history
-- A copy of the database in the same server has another object ID.
SELECT concat(d.oid, ' ', (SELECT extract(epoch FROM max(r.at)) FROM restores r))
FROM pg_database d WHERE d.datname = current_database()

-- name: health
SELECT s.name, extract(epoch FROM clock_timestamp() - least(s.listed_at, q.oldest))::double precision, q.backlog,
    (SELECT count(*) FROM shop_orders o WHERE o.shop = s.name AND o.problem_since IS NOT NULL),
    s.error, s.stock_error, s.stock_published_at
FROM shops s CROSS JOIN LATERAL (
    SELECT min(o.due_at) AS oldest, count(*) AS backlog FROM shop_orders o
    WHERE o.shop = s.name AND o.due_at <= (SELECT clock_timestamp())) AS q
ORDER BY s.name

-- name: forget
WITH products AS (DELETE FROM shop_products WHERE shop = %(shop)s),
variations AS (DELETE FROM shop_variations WHERE shop = %(shop)s)
DELETE FROM shops WHERE name = %(shop)s RETURNING name
