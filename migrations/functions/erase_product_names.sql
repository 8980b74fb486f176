-- Trigger function that empties the product names that came from the orders of erased customers, also in the tables of
-- a replay. It is SECURITY DEFINER, because the role that destroys keys cannot write to read models.

CREATE OR REPLACE FUNCTION erase_product_names() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
DECLARE
    names regclass;
BEGIN
    FOR names IN
        SELECT c.oid FROM pg_class c JOIN pg_namespace s ON s.oid = c.relnamespace
        WHERE c.relname IN ('product_names_v1', 'product_languages_v1')
          AND s.nspname IN (current_schema(), 'orderwright_build', 'orderwright_previous')
          AND (pg_has_role(c.relowner, 'USAGE') -- or an administrator's table, whose triggers would gain no privilege here
              OR (pg_has_role(c.relowner, current_user, 'USAGE') AND has_table_privilege(c.oid, 'UPDATE')))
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

REVOKE EXECUTE ON FUNCTION erase_product_names() FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION erase_product_names() SET search_path = %I, pg_temp', current_schema());
END $$;
