"""The SQL function that decodes order IDs and SKUs."""

import psycopg

from orderwright.domain.id_encoding import encode_id


def test_the_installed_function_decodes_ids(database):
    with psycopg.connect(database) as connection:
        for text in ("CUP-RED", "#1001", "Größe 5/%41+", "SHOP~7", "茶"):
            assert connection.execute("SELECT orderwright_decode_id(%s)", [encode_id(text)]).fetchone() == (text,)
