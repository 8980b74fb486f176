-- An operator can confirm the return of an order that the connector never imported, instead of counting its SKUs. The
-- connector reads the listed orders again, so that their items offer that.

ALTER TABLE shop_orders
    ADD COLUMN listed_restock timestamptz,
    ADD COLUMN confirmed_restock timestamptz;

UPDATE shop_orders SET due_at = clock_timestamp() WHERE order_id = '' AND problem_since IS NOT NULL;
