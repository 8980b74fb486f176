-- The recipes of bundles. A change and its entry in the audit log are one statement.

-- name: definitions
WITH recipes AS (
    SELECT b.sku, b.components FROM bundles b
    WHERE b.sku = ANY (%(skus)b::text[] || ARRAY(
        SELECT v.parent_sku FROM shop_variations v WHERE v.sku = ANY (%(skus)b::text[]))))
SELECT sku, components::text, NULL, NULL, NULL FROM recipes
UNION ALL (
    SELECT DISTINCT ON (v.sku) v.sku, NULL, v.parent_sku, v.name, v.options FROM shop_variations v
    WHERE v.sku = ANY (%(skus)b::text[] || ARRAY(SELECT jsonb_array_elements(components) ->> 'sku' FROM recipes))
      AND v.sku NOT IN (SELECT sku FROM recipes)
    ORDER BY v.sku, v.shop)

-- name: save_variations
WITH removed AS (DELETE FROM shop_variations WHERE shop = %(shop)s AND sku = ANY (%(others)s::text[]))
INSERT INTO shop_variations (sku, shop, parent_sku, name, options)
SELECT key, %(shop)s::text, value ->> 'parent_sku', value ->> 'name', value ->> 'options'
FROM jsonb_each(%(variations)s::jsonb)
EXCEPT SELECT sku, shop, parent_sku, name, options FROM shop_variations WHERE shop = %(shop)s
ON CONFLICT (sku, shop) DO UPDATE SET parent_sku = excluded.parent_sku, name = excluded.name, options = excluded.options

-- name: page
SELECT sku, components::text FROM bundles WHERE sku > %(after)s ORDER BY sku LIMIT %(limit)s

-- name: save
WITH changes AS (
    SELECT * FROM unnest(%(skus)s::text[], %(recipes)s::text[], %(entries)s::text[]) AS c(sku, components, entry)),
removed AS (DELETE FROM bundles WHERE sku IN (SELECT sku FROM changes WHERE components = '[]')),
saved AS (
    INSERT INTO bundles (sku, components) SELECT sku, components::jsonb FROM changes WHERE components <> '[]'
    ON CONFLICT (sku) DO UPDATE SET components = excluded.components)
INSERT INTO web_openings (who, what) SELECT %(actor)s, entry FROM changes
