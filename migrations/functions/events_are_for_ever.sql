-- Trigger function that rejects updates and deletes of events for every role. The only exception is the table owner
-- encrypting plain-text personal data, which `events_are_only_sealed` checks row by row.

CREATE OR REPLACE FUNCTION events_are_for_ever() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF TG_OP = 'UPDATE' AND current_setting('orderwright.sealing', true) = 'on' THEN
        RETURN NULL;
    END IF;
    RAISE EXCEPTION 'events are append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
