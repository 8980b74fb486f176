"""Rows of a pgmq queue that are not valid messages."""

malformed_rows = {
    "empty object": "{}",
    "an array": "[1, 2]",
    "a string": '"hello"',
    "null": "null",
    "no properties": '{"body": "e30=", "content-type": "application/json"}',
    "properties of a wrong type": '{"body": "e30=", "properties": []}',
    "no delivery tag": '{"body": "e30=", "properties": {"body_encoding": "base64"}}',
    "broken base64": '{"body": "%%%", "properties": {"body_encoding": "base64", "delivery_tag": "x"}}',
    "unknown body encoding": '{"body": "e30=", "properties": {"body_encoding": "rot13", "delivery_tag": "x"}}',
    "no body": '{"properties": {"body_encoding": "base64", "delivery_tag": "x"}}',
    "headers of a wrong type": '{"body": "e30=", "headers": 7, "properties": {"body_encoding": "base64"}}',
    "a huge integer": '{"body": %s, "properties": {}}' % ("1" * 5_000),
    "deep nesting": "[" * 5_000 + "]" * 5_000,
    "a very long row": '{"body": "%s"}' % ("x" * 3_000_000),
    "metadata of wrong types": '{"body": "e30=", "content-type": 5, "content-encoding": [], '
    '"properties": {"body_encoding": "base64", "message_id": {}, "delivery_info": 3}}',
}
