-- Trigger function that sends NOTIFY when settings change. Changes are rare, and listeners also poll.

CREATE OR REPLACE FUNCTION tell_of_settings() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('orderwright_settings', '');
    RETURN NULL;
END $$;
