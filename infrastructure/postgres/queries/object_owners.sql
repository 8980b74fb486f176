-- Catalog queries for the owners of Orderwright's database objects.

-- name: owner
SELECT coalesce((SELECT pg_get_userbyid(c.relowner) FROM pg_class c WHERE c.oid = to_regclass('events')), current_user)

-- The objects that belong to an administrator instead of the owner of `events`. Schemas come first, because a new owner
-- needs CREATE on an object's schema. PGMQ counts only if `migrate up` installed it, and queues stay with their creator.
-- name: misowned
WITH home AS (
    SELECT c.relowner AS owner, c.relnamespace AS space FROM pg_class c WHERE c.oid = to_regclass('events')
), spaces AS (
    SELECT n.oid, n.nspname, n.nspowner FROM pg_namespace n
    WHERE n.nspname IN ('orderwright_build', 'orderwright_previous')
       OR (n.nspname = 'pgmq' AND NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'pgmq')
           AND EXISTS (SELECT FROM orderwright_migrations m WHERE m.version = 0 AND m.name ~ '^pgmq [^(]+$'))
), objects (kind, name, owner) AS (
    SELECT 'schema', quote_ident(s.nspname), s.nspowner FROM spaces s
    UNION ALL
    SELECT CASE c.relkind WHEN 'S' THEN 'sequence' WHEN 'c' THEN 'type' ELSE 'table' END, c.oid::regclass::text, c.relowner
    FROM home, pg_class c LEFT JOIN spaces s ON s.oid = c.relnamespace
    WHERE (c.relnamespace = home.space AND c.relkind IN ('r', 'p', 'v', 'S') AND c.relname = ANY (%(relations)s))
       OR (s.oid IS NOT NULL AND c.relkind IN ('r', 'c') AND NOT (s.nspname = 'pgmq' AND c.relname ~ '^[qa]_'))
    UNION ALL
    SELECT 'routine', p.oid::regprocedure::text, p.proowner FROM home, pg_proc p
    WHERE (p.pronamespace = home.space AND p.proname = ANY (%(functions)s)) OR p.pronamespace IN (SELECT oid FROM spaces)
)
SELECT upper(o.kind) || ' ' || o.name, o.owner::regrole::text, home.owner::regrole::text,
    pg_has_role(o.owner, 'USAGE') AND pg_has_role(home.owner, 'USAGE')
        AND (has_schema_privilege(home.owner, home.space, 'CREATE') OR current_setting('is_superuser')::boolean)
FROM home, objects o JOIN pg_roles r ON r.oid = o.owner
WHERE NOT pg_has_role(home.owner, o.owner, 'USAGE') AND (r.rolcreaterole OR pg_has_role(o.owner, home.owner, 'USAGE'))
ORDER BY array_position('{schema,table}', o.kind), o.name

-- name: roles_with_access
SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
FROM pg_class c, aclexplode(c.relacl) a WHERE c.oid IN (to_regclass('events'), to_regclass('person_keys'))

-- The grants that match a default privilege, and that this role can revoke. PUBLIC keeps its right to execute functions,
-- which PostgreSQL always gives and the restricted roles need.
-- name: default_grants
WITH objects (kind, name, space, owner, acl) AS (
    SELECT CASE c.relkind WHEN 'S' THEN 'S' ELSE 'r' END, 'TABLE ' || c.oid::regclass, c.relnamespace, c.relowner, c.relacl
    FROM pg_class c
    WHERE c.relname = ANY (%(relations)s) OR (c.relkind = 'S' AND c.oid IN (  -- the sequences of identity columns
        SELECT d.objid FROM pg_depend d JOIN pg_class t ON t.oid = d.refobjid
        WHERE d.classid = 'pg_class'::regclass AND d.refclassid = d.classid AND t.relname = ANY (%(relations)s)))
    UNION ALL
    SELECT 'f', 'ROUTINE ' || p.oid::regprocedure, p.pronamespace, p.proowner, p.proacl
    FROM pg_proc p WHERE p.proname = ANY (%(functions)s)
)
SELECT DISTINCT o.name, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
FROM objects o, aclexplode(o.acl) a
WHERE o.space = (SELECT c.relnamespace FROM pg_class c WHERE c.oid = to_regclass('events'))
  AND pg_has_role(o.owner, 'USAGE') AND a.grantee <> o.owner AND (o.kind <> 'f' OR a.grantee <> 0)
  AND a.grantee IN (
      SELECT (aclexplode(d.defaclacl)).grantee FROM pg_default_acl d
      WHERE d.defaclobjtype::text = o.kind AND d.defaclnamespace IN (0, o.space))
