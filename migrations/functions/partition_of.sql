-- 0 .. partitions - 1, by the first 24 bits of the SHA-256 of the key; a backslash counts as a slash. Others compute it too, so it stays.

CREATE OR REPLACE FUNCTION partition_of(key text, partitions integer) RETURNS integer LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT ('x' || left(encode(sha256(replace(key, '\', '/')::bytea), 'hex'), 6))::bit(24)::integer % partitions
$$;
