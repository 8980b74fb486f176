-- Trigger function that keeps circuit breaker transitions append-only, because they are an audit log.

CREATE OR REPLACE FUNCTION transitions_are_a_record() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE EXCEPTION 'breaker_transitions is append-only' USING ERRCODE = 'insufficient_privilege';
END $$;
