-- Refuses to change or remove versions of the settings: they tell who changed what and why. The trigger of the same name calls it.

CREATE OR REPLACE FUNCTION settings_are_a_record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'settings_changes is append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
