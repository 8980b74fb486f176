-- Trigger function that keeps the settings history append-only, because it is an audit log.

CREATE OR REPLACE FUNCTION settings_are_a_record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'settings_changes is append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
