-- The `overview` read model gains the latest name of each SKU, which this migration derives from the existing orders.
-- Older projectors would not maintain the table. The indexes find SKUs without regard to case.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

CREATE TABLE product_names_v1 (
    sku text COLLATE "C" PRIMARY KEY,
    name text COLLATE "C" NOT NULL,
    position bigint NOT NULL
) WITH (fillfactor = 80);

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

CREATE INDEX ON product_names_v1 (lower(sku));
CREATE INDEX ON stock_levels_v1 (lower(sku));
CREATE INDEX ON bundles (lower(sku));
