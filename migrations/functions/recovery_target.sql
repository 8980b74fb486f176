-- Returns the server's target of a point-in-time recovery, or NULL. The setting stays until an administrator removes it.

CREATE OR REPLACE FUNCTION recovery_target() RETURNS text LANGUAGE sql AS $$
    SELECT nullif(concat(current_setting('recovery_target'), current_setting('recovery_target_time'),
        current_setting('recovery_target_lsn'), current_setting('recovery_target_name'),
        current_setting('recovery_target_xid')), '')
$$;
