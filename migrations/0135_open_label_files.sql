-- Retention deleted the label of a parcel or return that was still open, so nobody could print it.

CREATE OR REPLACE FUNCTION store_label_files(
    keys text[], owners text[], media_types text[], ciphertexts bytea[], retention_days integer
) RETURNS void LANGUAGE plpgsql SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
DECLARE
    cutoff timestamptz := now() - make_interval(days => retention_days);
    expired text[] := ARRAY(
        SELECT x.key FROM label_documents x WHERE x.stored_at < cutoff
        ORDER BY x.stored_at LIMIT 18 + 2 * cardinality(keys) FOR UPDATE SKIP LOCKED);
BEGIN
    IF cardinality(expired) > 0 THEN
        DELETE FROM label_documents d
        WHERE d.key = ANY (expired) AND CASE split_part(d.key, ':', 2)
            WHEN 'return' THEN (
                SELECT r.status IN ('rejected', 'cancelled', 'settled') FROM returns_v1 r
                WHERE r.order_id = split_part(d.key, ':', 1) AND r.number::text = split_part(d.key, ':', 3))
            ELSE (SELECT o.outcome IS NOT NULL FROM order_summary_v1 o WHERE o.order_id = split_part(d.key, '+', 1))
        END;
        UPDATE label_documents d SET stored_at = cutoff + interval '1 day' WHERE d.key = ANY (expired);
    END IF;

    INSERT INTO label_documents (key, owner, media_type, ciphertext)
    SELECT * FROM unnest(keys, owners, media_types, ciphertexts)
    ON CONFLICT DO NOTHING;
END $$;
