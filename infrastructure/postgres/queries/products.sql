-- The names of products, and the search for SKUs.

-- Partitions apply their events in any sequence, so only a later event replaces a name.
-- name: save_names
INSERT INTO product_names_v1 AS old (sku, name, position)
SELECT sku, CASE WHEN is_erased(owner) THEN '' ELSE name END, position
FROM unnest(%(skus)b::text[], %(positions)b::bigint[], %(names)b::text[], %(owners)b::text[])
    AS n(sku, position, name, owner)
ON CONFLICT (sku) DO UPDATE SET name = excluded.name, position = excluded.position
WHERE excluded.position > old.position

-- name: save_languages
INSERT INTO product_languages_v1 AS old (sku, language, name, position)
SELECT sku, language, CASE WHEN is_erased(owner) THEN '' ELSE name END, position
FROM unnest(%(skus)b::text[], %(languages)b::text[], %(positions)b::bigint[], %(names)b::text[], %(owners)b::text[])
    AS n(sku, language, position, name, owner)
ON CONFLICT (sku, language) DO UPDATE SET name = excluded.name, position = excluded.position
WHERE excluded.position > old.position

-- The connector passes its whole catalog at each read, so unchanged rows are not even locked.
-- name: save_catalog_names
INSERT INTO product_catalog (sku, shop, name)
SELECT n.sku, %(shop)s, n.name FROM unnest(%(skus)b::text[], %(names)b::text[]) AS n(sku, name)
WHERE NOT EXISTS (SELECT FROM product_catalog c WHERE c.sku = n.sku AND c.shop = %(shop)s AND c.name = n.name)
ON CONFLICT (sku, shop) DO UPDATE SET name = excluded.name

-- name: catalog_names
SELECT DISTINCT ON (sku) sku, name FROM product_catalog WHERE sku = ANY (%(skus)b::text[]) ORDER BY sku, shop = '', shop

-- A name in the given language comes before a later one.
-- name: known
SELECT k.sku,
    coalesce(
        (SELECT name FROM product_catalog WHERE sku = k.sku ORDER BY shop = '', shop LIMIT 1),
        (SELECT name FROM product_languages_v1 WHERE sku = k.sku AND name <> ''
            ORDER BY language = %(language)s DESC, position DESC LIMIT 1),
        ''),
    s.available
FROM unnest(%(skus)b::text[]) AS k(sku)
CROSS JOIN LATERAL (
    SELECT sum(greatest(available, 0))::bigint AS available FROM stock_levels_v1 WHERE sku = k.sku AND known) AS s
WHERE s.available IS NOT NULL
    OR EXISTS (SELECT FROM stock_levels_v1 WHERE sku = k.sku AND backordered > 0 OFFSET 0)
    OR EXISTS (SELECT FROM product_names_v1 WHERE sku = k.sku OFFSET 0)
    OR EXISTS (SELECT FROM product_catalog WHERE sku = k.sku OFFSET 0)
    OR EXISTS (SELECT FROM bundles WHERE sku = k.sku)

-- name: similar
WITH skus AS NOT MATERIALIZED (
    SELECT sku, known FROM stock_levels_v1
    UNION ALL SELECT sku, true FROM product_names_v1
    UNION ALL SELECT sku, true FROM product_catalog
    UNION ALL SELECT sku, true FROM bundles)
SELECT s.sku
FROM unnest(%(spellings)b::text[]) AS k(spelling)
CROSS JOIN LATERAL (SELECT sku FROM skus WHERE known AND lower(sku) = lower(k.spelling COLLATE "C") OFFSET 0) AS s
UNION (SELECT sku FROM skus WHERE known AND lower(sku) >= lower(%(sku)s COLLATE "C") ORDER BY lower(sku) LIMIT %(limit)s)
UNION (SELECT sku FROM skus WHERE known AND lower(sku) < lower(%(sku)s COLLATE "C") ORDER BY lower(sku) DESC LIMIT 20)

-- name: named
SELECT sku FROM ( -- unsorted, so that the scan is sequential and can stop early
    SELECT sku, name FROM product_catalog
    UNION ALL
    SELECT sku, name FROM product_languages_v1) AS names
WHERE lower(name) LIKE ALL (%(ascii_words)s::text[]) AND name ~ ALL (%(patterns)s::text[]) LIMIT %(limit)s
