-- migrate:no-transaction
-- Finds an order by the numeric part of its ID, without leading zeros: the last group of at least three digits, or else
-- the last group. The digits of percent-encoded characters do not count. An index on `order_summary_v1` would cost more,
-- because its rows change with every step. The digits are reversed, because finding the first match is fastest.

CREATE INDEX CONCURRENTLY IF NOT EXISTS events_by_order_number ON events (
    rtrim(coalesce(
        substring(reverse(regexp_replace(stream, '%..', '-', 'g')), '[0-9]{3,}'),
        substring(reverse(regexp_replace(stream, '%..', '-', 'g')), '[0-9]+')), '0'), position)
WHERE type = 'OrderPlaced';
