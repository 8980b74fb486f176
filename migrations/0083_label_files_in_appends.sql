-- A worker now stores label files in the statement that records their purchase. The stored rows are the same, so
-- processes of earlier releases are not affected.

CREATE OR REPLACE FUNCTION store_label_files(
    keys text[], owners text[], media_types text[], ciphertexts bytea[], retention_days integer
) RETURNS void LANGUAGE plpgsql SET enable_seqscan = off SET jit = off SET plan_cache_mode = force_generic_plan AS $$
BEGIN
    DELETE FROM label_documents d WHERE d.key = ANY (ARRAY(
        SELECT x.key FROM label_documents x WHERE x.stored_at < now() - make_interval(days => retention_days)
        ORDER BY x.stored_at LIMIT 18 + 2 * cardinality(keys) FOR UPDATE SKIP LOCKED));

    INSERT INTO label_documents (key, owner, media_type, ciphertext)
    SELECT * FROM unnest(keys, owners, media_types, ciphertexts)
    ON CONFLICT DO NOTHING;
END $$;
