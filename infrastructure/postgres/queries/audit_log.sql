-- Pages of the audit log's tables, newest first. Each continues before the time and the key of the last row.

-- name: commands
SELECT position, at, who, stream, type FROM decisions_v1
WHERE at >= %(since)s::timestamptz AND (at, position) < (%(until)s::timestamptz, %(before)s)
ORDER BY at DESC, position DESC LIMIT %(limit)s

-- name: breaker_transitions
SELECT id, at, who, dependency, before, after, why FROM breaker_transitions
WHERE at >= %(since)s::timestamptz AND (at, id) < (%(until)s::timestamptz, %(before)s)
ORDER BY at DESC, id DESC LIMIT %(limit)s

-- name: accesses
SELECT id, at, who, what FROM web_openings
WHERE at >= %(since)s::timestamptz AND (at, id) < (%(until)s::timestamptz, %(before)s)
ORDER BY at DESC, id DESC LIMIT %(limit)s
