-- Derive the product names from the events that the `overview` read model has applied. This reads all events, so it is
-- separate from migration 0078, whose locks block the intake. No projector runs between the two migrations.

INSERT INTO product_names_v1 (sku, name, position)
SELECT DISTINCT ON (n.sku) n.sku, n.name, n.position
FROM (
    SELECT l.sku COLLATE "C" AS sku, coalesce(l.name, '') COLLATE "C" AS name,
        max(CASE WHEN l.name <> '' THEN e.position ELSE 0 END) AS position
    FROM events e
    CROSS JOIN jsonb_to_recordset((e.data -> 'lines') || jsonb_path_query_array(e.data, '$.bundles[*].line'))
        AS l(sku text, name text, digital boolean)
    WHERE e.type IN ('OrderPlaced', 'OrderEdited') AND (l.name <> '' OR l.digital)
      AND e.position <= (SELECT max(c.position) FROM checkpoints c WHERE c.model = 'overview')
    GROUP BY 1, 2) AS n
ORDER BY n.sku, n.position DESC, n.name DESC;
