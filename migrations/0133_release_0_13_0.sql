-- The one migration of 0.13.0. It ends all earlier releases, which would run simulated services on a live database and
-- would start without the shop's settings file.

-- The first workers of this release record both facts.
CREATE TABLE live_since (
    single_row boolean PRIMARY KEY DEFAULT true CHECK (single_row),
    at timestamptz NOT NULL DEFAULT clock_timestamp()
);
COMMENT ON TABLE live_since IS 'has a row once a worker has used live services; simulated and test services are then refused';

ALTER TABLE shop_code ADD COLUMN description text NOT NULL DEFAULT '';
COMMENT ON TABLE shop_code IS 'what workers must have: hold_rule, warehouse_rule, step:NAME or settings_file';
COMMENT ON COLUMN shop_code.description IS 'from the latest worker; for settings_file, its path';

-- Start of the functions that `make migration` copies from migrations/functions. It overwrites this block.
-- End of the copied functions.

SELECT end_older_processes();
