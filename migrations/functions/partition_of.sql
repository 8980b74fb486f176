-- Returns a zero-based partition number from the first 24 bits of the key's SHA-256, treating a backslash as a slash.
-- The application computes the same hash, so it must never change.

CREATE OR REPLACE FUNCTION partition_of(key text, partitions integer) RETURNS integer LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT ('x' || left(encode(sha256(replace(key, '\', '/')::bytea), 'hex'), 6))::bit(24)::integer % partitions
$$;
