-- Tells whether a customer's key was destroyed. It is SECURITY DEFINER, because the projector must not read the keys.

CREATE OR REPLACE FUNCTION is_erased(key_owner text) RETURNS boolean LANGUAGE sql STABLE SECURITY DEFINER AS $$
    SELECT EXISTS (SELECT FROM person_keys k WHERE k.owner = key_owner COLLATE "C" AND k.erased_at IS NOT NULL)
$$;

REVOKE EXECUTE ON FUNCTION is_erased(text) FROM PUBLIC;

-- A role that can create temporary tables must not be able to substitute them for ours.
DO $$
BEGIN
    EXECUTE format('ALTER FUNCTION is_erased(text) SET search_path = %I, pg_temp', current_schema());
END $$;
