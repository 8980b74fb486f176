-- Trigger function that allows `orderwright customers seal` to change only the personal data in an event.

CREATE OR REPLACE FUNCTION events_are_only_sealed() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    personal constant text[] := '{customer_id, ship_to, customer, person, country, content_hash, note}';
BEGIN
    IF (OLD.position, OLD.stream, OLD.version, OLD.type, OLD.meta, OLD.recorded_at)
        IS DISTINCT FROM (NEW.position, NEW.stream, NEW.version, NEW.type, NEW.meta, NEW.recorded_at)
        OR NOT (OLD.data - personal) @> (NEW.data - personal)
        OR NOT NEW.data ?& ARRAY(SELECT jsonb_object_keys(OLD.data - personal))
        OR jsonb_array_length(OLD.data -> 'lines') <> jsonb_array_length(NEW.data -> 'lines')
        OR coalesce(OLD.data #>> '{ship_to,country}', OLD.data ->> 'country') <> NEW.data ->> 'country'
    THEN
        RAISE EXCEPTION 'events are append-only: sealing changes what is personal and nothing else' USING ERRCODE = 'insufficient_privilege';
    END IF;
    RETURN NEW;
END $$;
