-- migrate:no-transaction
-- Finds an imported order by its number in the shop, whatever its ID prefix. Other orders do not enter the index.

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_shop_order_number ON events ((data ->> 'shop_order_number') COLLATE "C")
WHERE type = 'OrderPlaced' AND (data ->> 'shop_order_number') COLLATE "C" IS NOT NULL;
