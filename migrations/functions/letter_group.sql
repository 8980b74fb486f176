-- Returns a hash of the step or queue and the normalized reason, for grouping by dead_letters.cause_hash. A test
-- compares this with the Python version in `tests/kit/memory/dead_letter_grouping.py`.
--
-- The body is not a string, so PostgreSQL resolves `letter_words` now. A restore runs with an empty search_path.

CREATE OR REPLACE FUNCTION letter_group(place text, reason text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE
RETURN left(encode(sha256(replace(place || ' ' || letter_words(reason), '\', '/')::bytea), 'hex'), 8);
