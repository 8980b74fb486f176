-- A name in an order can hold the customer's own text. Customers therefore get names only from `product_catalog`. Staff
-- still see the names from orders, now in each language, and an erasure removes them. Older processes would send such
-- names to other customers, and do not know `ReturnSettled` 2 or the email `return_requested`.

SELECT end_older_processes();

LOCK TABLE checkpoints IN EXCLUSIVE MODE; -- waits for a projector's transaction

CREATE TABLE product_catalog (
    sku text COLLATE "C" NOT NULL,
    shop text COLLATE "C" NOT NULL, -- empty for a name from a delivery
    name text COLLATE "C" NOT NULL,
    PRIMARY KEY (sku, shop)
);

CREATE INDEX ON product_catalog (lower(sku));

CREATE TABLE product_languages_v1 (
    sku text COLLATE "C" NOT NULL,
    language text COLLATE "C" NOT NULL,
    name text COLLATE "C" NOT NULL,
    position bigint NOT NULL,
    PRIMARY KEY (sku, language)
) WITH (fillfactor = 80);

CREATE OR REPLACE FUNCTION is_erased(key_owner text) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT EXISTS (SELECT FROM person_keys k WHERE k.owner = key_owner COLLATE "C" AND k.erased_at IS NOT NULL)
$$;

CREATE OR REPLACE FUNCTION erase_product_names() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    names regclass;
BEGIN
    FOR names IN
        SELECT c.oid FROM pg_class c JOIN pg_namespace s ON s.oid = c.relnamespace
        WHERE c.relname IN ('product_names_v1', 'product_languages_v1')
          AND s.nspname IN (current_schema(), 'orderwright_build', 'orderwright_previous')
          AND pg_has_role(c.relowner, 'USAGE')
        ORDER BY s.nspname, c.relname
    LOOP
        EXECUTE format('LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE', names); -- waits for uncommitted names
        EXECUTE format($update$
            UPDATE %s n SET name = ''
            WHERE n.name <> '' AND (
                SELECT k.erased_at FROM events e JOIN person_keys k ON k.owner = e.data #>> '{person,owner}'
                WHERE e.position = n.position) IS NOT NULL$update$, names);
    END LOOP;
    RETURN NULL;
END $$;

DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION is_erased(text) SET search_path = %I, pg_temp', current_schema());
    EXECUTE format('ALTER FUNCTION erase_product_names() SET search_path = %I, pg_temp', current_schema());
END $$;

CREATE TRIGGER erase_product_names AFTER UPDATE OF erased_at ON person_keys
FOR EACH STATEMENT EXECUTE FUNCTION erase_product_names();
