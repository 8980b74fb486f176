-- Records which consumers of the broker and lease owners in etcd belong to this database, so that a second database
-- cannot share them. See infrastructure/postgres/ownership.py.

CREATE TABLE service_claims (
    address text PRIMARY KEY,
    instance text,
    first_refused_at timestamptz,
    last_refused_at timestamptz
);

COMMENT ON TABLE service_claims IS 'each broker and etcd prefix that this database has used or was refused';

CREATE TABLE service_members (
    id uuid PRIMARY KEY,
    namespace text,
    instance text NOT NULL,
    counts jsonb NOT NULL,
    admitted boolean NOT NULL,
    expires_at timestamptz NOT NULL,
    backend_pid integer
);

COMMENT ON TABLE service_members IS 'the broker consumers and etcd lease owners of this database';
COMMENT ON COLUMN service_members.namespace IS 'null for the processes of earlier releases, which do not register';

-- During a rolling upgrade, the new processes must accept the consumers of the old ones.
INSERT INTO service_members (id, instance, counts, admitted, expires_at)
SELECT gen_random_uuid(), extract(epoch FROM pg_postmaster_start_time()) || '/' || d.oid, '{}', true,
    clock_timestamp() + interval '1 hour'
FROM pg_database d
WHERE d.datname = current_database()
    AND (EXISTS (SELECT FROM events) OR EXISTS (SELECT FROM holders))
    AND EXISTS (
        SELECT FROM pg_stat_activity a
        WHERE a.datid = d.oid AND a.application_name ~ '^orderwright' AND a.application_name !~ 'migrat');
