-- The `stock_levels` read model gains the sequence of each backorder queue, for promise dates. The tables are filled
-- here, because a rebuild would show outdated stock levels meanwhile. Older processes cannot read DelayEmailPrepared.

SELECT end_older_processes();

-- Waits for a projector's transaction, so that the positions in this table stay as they are read below.
LOCK TABLE stock_levels_v1 IN SHARE MODE;

-- The two indexes start with different columns, so that outdated statistics cannot make a query use the wrong one.
CREATE TABLE stock_queue_v1 (
    warehouse text COLLATE "C" NOT NULL,
    sku text COLLATE "C" NOT NULL,
    order_id text COLLATE "C" NOT NULL,
    block bigint NOT NULL,
    place bigint NOT NULL,
    backordered bigint NOT NULL,
    ordered_complete bigint NOT NULL,
    PRIMARY KEY (order_id, sku, warehouse)
);

CREATE INDEX ON stock_queue_v1 (block, sku, warehouse);

CREATE TABLE stock_queue_blocks_v1 (
    warehouse text COLLATE "C" NOT NULL,
    sku text COLLATE "C" NOT NULL,
    block bigint NOT NULL,
    claimed bigint NOT NULL,
    PRIMARY KEY (sku, warehouse, block)
);

INSERT INTO stock_queue_v1
SELECT q.warehouse, q.sku, q.order_id, q.place / 128, q.place, q.backordered, coalesce((
    SELECT sum((line ->> 'quantity')::bigint)
    FROM events e CROSS JOIN jsonb_array_elements(e.data -> 'lines') AS line
    WHERE e.stream = 'order-' || q.order_id AND e.version = 1 AND e.data ->> 'policy' = 'ship-complete'
      AND line ->> 'sku' = q.sku), 0)
FROM (
    SELECT warehouse, sku, order_id, min(version) AS place, (array_agg(quantity ORDER BY version DESC))[1] AS backordered
    FROM (
        SELECT l.warehouse, l.sku, e.data ->> 'order_id' AS order_id, e.version,
            (e.data ->> 'quantity')::bigint AS quantity,
            max(e.version) FILTER (WHERE e.type = 'BackorderWithdrawn')
                OVER (PARTITION BY e.stream, e.data ->> 'order_id') AS withdrawn
        FROM stock_levels_v1 l
        JOIN events e ON e.stream = 'stock-' || l.warehouse || '+' || l.sku AND e.position <= l.position
        WHERE e.type IN ('StockBackordered', 'BackorderWithdrawn')) AS changes
    WHERE version > coalesce(withdrawn, 0)
    GROUP BY warehouse, sku, order_id) AS q;

INSERT INTO stock_queue_blocks_v1
SELECT warehouse, sku, block, sum(greatest(backordered, ordered_complete))
FROM stock_queue_v1
GROUP BY warehouse, sku, block
HAVING sum(greatest(backordered, ordered_complete)) > 0;
