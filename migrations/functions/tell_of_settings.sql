-- Notifies of new settings, by the trigger of the same name. Settings change seldom, and whoever misses it looks for himself.

CREATE OR REPLACE FUNCTION tell_of_settings() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('orderwright_settings', '');
    RETURN NULL;
END $$;
