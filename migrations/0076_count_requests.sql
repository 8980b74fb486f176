-- The `stock_levels` read model gains the open `StockCountRequested` of each SKU, which the needs-attention list shows.
-- Existing events contain none, so it needs no rebuild. Older processes cannot read the event.

SELECT end_older_processes();

ALTER TABLE stock_levels_v1
    ADD COLUMN count_requested_at timestamptz,
    ADD COLUMN count_requested_for text;

CREATE INDEX ON stock_levels_v1 (count_requested_at) WHERE count_requested_at IS NOT NULL;
