-- This database's claims on brokers and etcd prefixes, and its consumers and lease owners there.

-- name: instance
-- Unlike any stored ID, this value differs in every copy of the database. A restart also changes it.
SELECT extract(epoch FROM pg_postmaster_start_time()) || '/' || oid FROM pg_database WHERE datname = current_database()

-- name: claim
SELECT coalesce(c.instance = %(instance)s, false),
    coalesce(c.last_refused_at - c.first_refused_at >= %(linger)s
        AND (c.last_refused_at - c.first_refused_at >= %(ttl)s OR c.last_refused_at > now() - %(ttl)s), false)
FROM (SELECT) one LEFT JOIN service_claims c ON c.address = %(address)s

-- name: members
-- A member counts as running while the session of its last renewal exists, and for `linger` after that renewal.
SELECT m.counts, m.admitted, m.namespace IS NULL, m.instance = %(instance)s,
    m.expires_at - %(ttl)s > now() - %(linger)s OR EXISTS (SELECT FROM pg_stat_activity a WHERE a.pid = m.backend_pid)
FROM service_members m
WHERE m.expires_at > now() AND (m.namespace = %(namespace)s OR m.namespace IS NULL)

-- name: refuse
-- A refusal that has ended by itself does not count toward the next one.
INSERT INTO service_claims AS c (address, first_refused_at, last_refused_at) VALUES (%(address)s, now(), now())
ON CONFLICT (address) DO UPDATE SET last_refused_at = now(), first_refused_at = CASE
    WHEN c.last_refused_at > now() - %(ttl)s OR c.last_refused_at - c.first_refused_at >= %(ttl)s THEN c.first_refused_at
    ELSE now() END

-- name: own
INSERT INTO service_claims AS c (address, instance) VALUES (%(address)s, %(instance)s)
ON CONFLICT (address) DO UPDATE SET instance = excluded.instance, first_refused_at = NULL, last_refused_at = NULL

-- name: register
INSERT INTO service_members (id, namespace, instance, counts, admitted, expires_at, backend_pid)
VALUES (%(id)s, %(namespace)s, %(instance)s, %(counts)s, %(admitted)s, now() + %(ttl)s, pg_backend_pid())
ON CONFLICT (id) DO UPDATE
SET instance = excluded.instance, counts = excluded.counts, admitted = excluded.admitted,
    expires_at = excluded.expires_at, backend_pid = excluded.backend_pid

-- name: unregister
DELETE FROM service_members WHERE id = %(id)s OR expires_at < now()
