-- The names of products, and the search for SKUs.

-- Partitions apply their events in any sequence, so only a later event replaces a name.
-- name: save_names
INSERT INTO product_names_v1 AS old (sku, name, position)
SELECT * FROM unnest(%(skus)b::text[], %(names)b::text[], %(positions)b::bigint[])
ON CONFLICT (sku) DO UPDATE SET name = excluded.name, position = excluded.position
WHERE excluded.position > old.position

-- name: known
-- A product that no order has named has its name from a connected shop.
SELECT k.sku,
    coalesce(nullif(n.name, ''), (SELECT min(state ->> 'name') FROM shop_stock WHERE sku = k.sku), ''), s.available
FROM unnest(%(skus)b::text[]) AS k(sku)
LEFT JOIN LATERAL (SELECT name FROM product_names_v1 WHERE sku = k.sku LIMIT 1) AS n ON true
CROSS JOIN LATERAL (
    SELECT sum(greatest(available, 0))::bigint AS available FROM stock_levels_v1 WHERE sku = k.sku AND known) AS s
WHERE n.name IS NOT NULL OR s.available IS NOT NULL OR EXISTS (SELECT FROM bundles WHERE sku = k.sku)

-- name: similar
WITH skus AS NOT MATERIALIZED (
    SELECT sku, known FROM stock_levels_v1
    UNION ALL SELECT sku, true FROM product_names_v1
    UNION ALL SELECT sku, true FROM bundles)
SELECT s.sku
FROM unnest(%(spellings)b::text[]) AS k(spelling)
CROSS JOIN LATERAL (SELECT sku FROM skus WHERE known AND lower(sku) = lower(k.spelling COLLATE "C") OFFSET 0) AS s
UNION (SELECT sku FROM skus WHERE known AND lower(sku) >= lower(%(sku)s COLLATE "C") ORDER BY lower(sku) LIMIT %(limit)s)
UNION (SELECT sku FROM skus WHERE known AND lower(sku) < lower(%(sku)s COLLATE "C") ORDER BY lower(sku) DESC LIMIT 20)

-- name: named
SELECT sku FROM ( -- unsorted, so that the scan is sequential and can stop early
    SELECT sku, name FROM product_names_v1
    UNION ALL
    SELECT s.sku, s.state ->> 'name' FROM shop_stock s
    WHERE NOT EXISTS (SELECT FROM product_names_v1 n WHERE n.sku = s.sku)) AS names
WHERE lower(name) LIKE ALL (%(ascii_words)s::text[]) AND name ~ ALL (%(patterns)s::text[]) LIMIT %(limit)s
