-- Per-customer encryption keys.

-- name: find
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys WHERE lookup = ANY (%(lookups)b::bytea[])

-- A row without `master` stands for an existing order.
-- name: find_with_orders
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys WHERE lookup = ANY (%(lookups)b::bytea[])
UNION ALL
SELECT substr(e.stream, 7), NULL, NULL, '', '{}', NULL, '{}'
FROM events_of_streams(%(streams)b::text[], array_fill(0, ARRAY[cardinality(%(streams)b::text[])])) AS e
WHERE e.version = 1

-- name: add
INSERT INTO person_keys (owner, lookup, wrapped, master, name, emails, name_hashes)
SELECT n.owner, n.lookup, n.wrapped, n.master, n.name, array_remove(ARRAY[n.email], NULL), n.hashes::bigint[]
FROM unnest(%(owners)b::text[], %(lookups)b::bytea[], %(wrapped)b::bytea[], %(masters)b::text[], %(names)b::text[],
    %(emails)b::bytea[], %(hashes)b::text[]) AS n(owner, lookup, wrapped, master, name, email, hashes)
ORDER BY n.lookup -- a fixed order prevents deadlocks
ON CONFLICT DO NOTHING -- also on `owner`: several processes may create the installation's key concurrently

-- name: read
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys WHERE owner = ANY (%(owners)b::text[])

-- name: add_emails
UPDATE person_keys k SET emails = k.emails || n.email
FROM unnest(%(owners)b::text[], %(emails)b::bytea[]) AS n(owner, email)
WHERE k.owner = n.owner AND k.wrapped IS NOT NULL AND NOT k.emails @> ARRAY[n.email]

-- name: remove_links
UPDATE person_keys k
SET emails = ARRAY(SELECT e FROM unnest(k.emails) AS e WHERE e <> ALL (%(emails)b::bytea[])), name_hashes = '{}'
WHERE k.owner = %(owner)b

-- name: by_email
SELECT owner FROM person_keys WHERE emails @> ARRAY[%(email)s::bytea] AND emails <> '{}' ORDER BY made_at DESC

-- After waiting for an erasure's lock, the statement checks `wrapped` again. A fixed lock order prevents deadlocks.
-- name: add_names
UPDATE person_keys k SET name_hashes = ARRAY(SELECT DISTINCT unnest(k.name_hashes || locked.hashes))
FROM (
    SELECT p.owner, n.hashes::bigint[] AS hashes
    FROM unnest(%(owners)b::text[], %(hashes)b::text[]) AS n(owner, hashes)
    JOIN person_keys p ON p.owner = n.owner
    WHERE NOT p.name_hashes @> n.hashes::bigint[]
    ORDER BY p.owner FOR UPDATE OF p) AS locked
WHERE k.owner = locked.owner AND k.wrapped IS NOT NULL AND cardinality(k.name_hashes) < %(most)b

-- A common name fills the result from the newest keys. Only a rarer one needs all of its matches sorted.
-- name: by_name
WITH recent AS MATERIALIZED (
    SELECT k.owner, k.made_at FROM (
        SELECT owner, made_at, name_hashes FROM person_keys WHERE name_hashes <> '{}'
        ORDER BY made_at DESC LIMIT 5000) AS k
    WHERE k.name_hashes @> %(either)s::bigint[] OR k.name_hashes @> %(other)s::bigint[]
    LIMIT %(limit)s),
all_matches AS MATERIALIZED (
    SELECT owner, made_at FROM person_keys
    WHERE name_hashes <> '{}' AND (name_hashes @> %(either)s::bigint[] OR name_hashes @> %(other)s::bigint[])
        AND (SELECT count(*) FROM recent) < %(limit)s)
SELECT owner FROM (TABLE recent UNION TABLE all_matches) AS found ORDER BY made_at DESC LIMIT %(limit)s

-- An OR would read the whole table, because our connections disable bitmap scans.
-- name: of_person
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys
WHERE wrapped IS NOT NULL AND withdrawn = %(lookup)b
UNION
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys
WHERE wrapped IS NOT NULL AND lookup = %(lookup)b

-- name: withdraw
UPDATE person_keys SET withdrawn = coalesce(withdrawn, lookup), lookup = NULL
WHERE owner = ANY (%(owners)b::text[]) AND lookup IS NOT NULL

-- If the customer has received a newer key, the owner serves as a lookup value that no order will ask for, and
-- `withdrawn` continues to identify the customer.
-- name: reinstate
UPDATE person_keys k
SET lookup = CASE WHEN n.is_newest THEN k.withdrawn ELSE convert_to(k.owner, 'UTF8') END,
    withdrawn = CASE WHEN NOT n.is_newest THEN k.withdrawn END
FROM (
    SELECT w.owner, row_number() OVER (PARTITION BY w.withdrawn ORDER BY w.made_at DESC) = 1
        AND NOT EXISTS (SELECT FROM person_keys o WHERE o.lookup = w.withdrawn) AS is_newest
    FROM person_keys w
    WHERE w.owner = ANY (%(owners)b::text[]) AND w.lookup IS NULL AND w.withdrawn IS NOT NULL) AS n
WHERE k.owner = n.owner AND k.wrapped IS NOT NULL

-- name: destroy
UPDATE person_keys
SET wrapped = NULL, name = NULL, lookup = NULL, withdrawn = NULL, emails = '{}', name_hashes = '{}',
    erased_at = clock_timestamp()
WHERE owner = ANY (%(owners)b::text[]) AND wrapped IS NOT NULL

-- name: page
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys
WHERE wrapped IS NOT NULL AND owner > %(after)b
ORDER BY owner
LIMIT %(limit)b

-- A guest has at most one email address, so a guest's key with two has a stale link.
-- name: sample
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys
WHERE name <> '' OR emails <> '{}'
ORDER BY name = '' AND cardinality(emails) > 1 DESC, owner
LIMIT %(limit)b

-- name: needing_rewrap
SELECT owner, lookup, wrapped, master, emails, name, name_hashes FROM person_keys
WHERE wrapped IS NOT NULL AND master <> %(master)b
LIMIT %(limit)b

-- name: rewrap
UPDATE person_keys k SET wrapped = n.wrapped, master = n.master
FROM unnest(%(owners)b::text[], %(wrapped)b::bytea[], %(masters)b::text[], %(former)b::bytea[])
    AS n(owner, wrapped, master, former)
WHERE k.owner = n.owner AND k.wrapped = n.former
