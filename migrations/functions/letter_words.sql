-- A reason without what varies from case to case: quoted texts and words with a digit in them. A number of three digits is a status code and
-- says something, so it stays. `tests/memory/causes.py` is its twin in Python; one test compares them.

CREATE OR REPLACE FUNCTION letter_words(reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT regexp_replace(
        regexp_replace(left(reason, 500), '''[^'']*''|"[^"]*"', '*', 'g'),
        '(?<![A-Za-z0-9_+/-])(?![1-5][0-9][0-9](?![A-Za-z0-9_+/-]))[A-Za-z_+/-]*[0-9][A-Za-z0-9_+/-]*(?:\.[0-9][A-Za-z0-9_+/-]*)*', '#', 'g')
$$;
