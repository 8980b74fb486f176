-- What the connector needs in order to follow the stock of a shop. Older processes do not know `StockTrackingChanged`.

CREATE TABLE shop_stock (
    shop text NOT NULL REFERENCES shops ON DELETE CASCADE,
    sku text COLLATE "C" NOT NULL,
    state jsonb NOT NULL, -- a ShopStockRow
    PRIMARY KEY (sku, shop)
);

CREATE INDEX ON shop_stock (shop) WHERE state ? 'problem';

CREATE TABLE shop_deductions (
    shop text NOT NULL REFERENCES shops ON DELETE CASCADE,
    shop_order_id text COLLATE "C" NOT NULL,
    units jsonb NOT NULL, -- by SKU, what the order had taken from the shop's figures at its last read
    PRIMARY KEY (shop, shop_order_id)
);

SELECT end_older_processes();
