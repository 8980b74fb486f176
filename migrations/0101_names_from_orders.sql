-- Derive the names from orders again, without those of erased customers. Edits and replacement orders, whose total is 0,
-- no longer give names, because earlier releases copied them from other customers' orders. This reads all events, so it
-- is separate from migration 0100, whose locks block the intake. No projector runs between the two migrations.

INSERT INTO product_languages_v1 (sku, language, name, position)
SELECT n.sku, n.language, CASE WHEN is_erased(n.owner) THEN '' ELSE n.name END, n.position
FROM (
    SELECT DISTINCT ON (1, 2) l.sku COLLATE "C" AS sku, coalesce(e.data ->> 'language', '') COLLATE "C" AS language,
        l.name, e.position, e.data #>> '{person,owner}' AS owner
    FROM events e
    CROSS JOIN jsonb_to_recordset((e.data -> 'lines') || jsonb_path_query_array(e.data, '$.bundles[*].line'))
        AS l(sku text, name text)
    WHERE e.type = 'OrderPlaced' AND l.name <> '' AND (e.data #>> '{total,amount}')::bigint > 0
      AND e.position <= (SELECT max(c.position) FROM checkpoints c WHERE c.model = 'overview')
    ORDER BY 1, 2, e.position DESC, l.name COLLATE "C" DESC) AS n;

UPDATE product_names_v1 SET name = '', position = 0;

UPDATE product_names_v1 n SET name = latest.name, position = latest.position
FROM (SELECT DISTINCT ON (sku) sku, name, position FROM product_languages_v1 ORDER BY sku, position DESC) AS latest
WHERE latest.sku = n.sku;
