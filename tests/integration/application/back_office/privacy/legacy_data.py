"""SQL that rewrites stored events as a release without encryption stored them."""

DOWNGRADE_TO_SCHEMA_1 = """
UPDATE events SET schema = 1, data = CASE type WHEN 'OrderPlaced'
    THEN data - '{customer, person, country}'::text[] || jsonb_build_object(
        'customer_id', data -> 'customer', 'ship_to', (data #>> '{person,text}')::jsonb -> 'ship_to',
        'note', 'ring twice')
    ELSE data END
"""
