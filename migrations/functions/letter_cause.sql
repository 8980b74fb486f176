-- The class of the error that a reason begins with, or nothing. The column `cause` of dead_letters is stored from it. Its twin in
-- Python is `tests/memory/causes.py`; one test compares them.

CREATE OR REPLACE FUNCTION letter_cause(reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT coalesce(substring(reason FROM '^([A-Z][A-Za-z]+): '), '')
$$;
