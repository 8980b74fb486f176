-- Refuses to change or remove events, whoever asks: the trigger of the same name calls it. The one exception is the owner who seals what is still in
-- plain text, row by row under the eyes of `events_are_only_sealed`.

CREATE OR REPLACE FUNCTION events_are_for_ever() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'UPDATE' AND current_setting('orderwright.sealing', true) = 'on' THEN
        RETURN NULL;
    END IF;
    RAISE EXCEPTION 'events are append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
