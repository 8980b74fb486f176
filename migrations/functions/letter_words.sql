-- Normalizes a failure reason by masking quoted text and words that contain digits. Three-digit status codes are kept.
-- A test compares this with the Python version in `tests/kit/memory/dead_letter_grouping.py`.

CREATE OR REPLACE FUNCTION letter_words(reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT regexp_replace(
        regexp_replace(left(reason, 500), '''[^'']*''|"[^"]*"', '*', 'g'),
        '(?<![A-Za-z0-9_+/-])(?![1-5][0-9][0-9](?![A-Za-z0-9_+/-]))[A-Za-z_+/-]*[0-9][A-Za-z0-9_+/-]*(?:\.[0-9][A-Za-z0-9_+/-]*)*', '#', 'g')
$$;
