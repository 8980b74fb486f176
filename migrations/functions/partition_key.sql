-- Returns a stream's partition key: the order ID or, for stock, the warehouse and SKU.

CREATE OR REPLACE FUNCTION partition_key(stream text) RETURNS text LANGUAGE sql IMMUTABLE PARALLEL SAFE AS $$
    SELECT CASE WHEN starts_with(stream, 'fulfillment-')
        THEN left(substr(stream, 13), -strpos(reverse(stream), '+'))
        ELSE substr(stream, strpos(stream, '-') + 1) END
$$;
