-- The recipes of bundles. A change and its entry in the audit log are one statement.

-- name: recipes
SELECT sku, components::text FROM bundles WHERE sku = ANY (%(skus)b::text[])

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
