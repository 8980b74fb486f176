-- The current recipes of bundles. Each order stores the recipe that applied to it. Older processes would accept a
-- bundle as an ordinary product, or ship a part of one.

CREATE TABLE bundles (
    sku text COLLATE "C" PRIMARY KEY,
    components jsonb NOT NULL
);

SELECT end_older_processes();
