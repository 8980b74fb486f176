-- Refuses to change or remove transitions of breakers: they tell who wanted what and why. The trigger of the same name calls it.

CREATE OR REPLACE FUNCTION transitions_are_a_record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'breaker_transitions is append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
