-- Decodes a percent-encoded order ID or SKU, so that reports can join the projection tables with other tables.

CREATE OR REPLACE FUNCTION orderwright_decode_id(id text) RETURNS text LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE AS $$
    SELECT CASE WHEN strpos(id, '%') = 0 THEN id ELSE (
        SELECT convert_from(string_agg(coalesce(decode(m[1], 'hex'), convert_to(m[2], 'UTF8')), '' ORDER BY n), 'UTF8')
        FROM regexp_matches(id, '%([0-9A-F]{2})|([^%]+)', 'g') WITH ORDINALITY AS parts(m, n)) END
$$;
