-- The group of letters of one cause: a hash of the step or queue and of the words of the reason. The column `cause_hash` of dead_letters is
-- stored from it. `tests/memory/causes.py` is its twin in Python; one test compares them.

CREATE OR REPLACE FUNCTION letter_group(place text, reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT left(encode(sha256(replace(place || ' ' || letter_words(reason), '\', '/')::bytea), 'hex'), 8)
$$;
