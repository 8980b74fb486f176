-- migrate:no-transaction
-- Finds what was expected and received under a delivery ID, without reading the whole history of a SKU.

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_delivery ON events ((data ->> 'delivery') COLLATE "C", stream)
WHERE type IN ('StockExpected', 'StockReceived');
