-- Bearer tokens for the HTTP API. A change and its entry in the access log are one statement.

-- name: create
WITH created AS (
    INSERT INTO api_tokens (name, sha256, scopes) VALUES (%(name)s, %(sha256)s, %(scopes)s)
    ON CONFLICT (name) DO NOTHING RETURNING name, scopes)
INSERT INTO web_openings (who, what)
SELECT %(actor)s, 'API token ' || name || ': created with scopes ' || array_to_string(scopes, ', ') FROM created

-- name: revoke
WITH revoked AS (
    UPDATE api_tokens SET revoked_at = coalesce(revoked_at, clock_timestamp()) WHERE name = %(name)s RETURNING name)
INSERT INTO web_openings (who, what) SELECT %(actor)s, 'API token ' || name || ': revoked' FROM revoked

-- name: all
SELECT name, scopes, created_at, last_used_at, revoked_at FROM api_tokens ORDER BY name

-- name: authenticate
WITH used AS (
    UPDATE api_tokens SET last_used_at = now()
    WHERE sha256 = %(sha256)s AND revoked_at IS NULL
      AND (last_used_at IS NULL OR last_used_at < now() - interval '1 minute'))
SELECT name, scopes, created_at, last_used_at, revoked_at FROM api_tokens
WHERE sha256 = %(sha256)s AND revoked_at IS NULL
