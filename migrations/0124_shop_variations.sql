-- The variations that use their parent's stock in a connected shop, so that an order from any source takes that stock.
-- The connector fills the table in its next pass. An older process would omit a line's options from the packing slip.

CREATE TABLE shop_variations (
    sku text COLLATE "C" NOT NULL,
    shop text NOT NULL,
    parent_sku text COLLATE "C" NOT NULL,
    name text NOT NULL,
    options text NOT NULL,
    PRIMARY KEY (sku, shop)
);

SELECT end_older_processes();
