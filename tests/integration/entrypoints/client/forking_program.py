"""A program that uses one client before and after a fork."""

FORKING_PROGRAM = """
import json, os, sys
from orderwright import Client

target, order = json.loads(sys.argv[1])
with Client.connect(**target) as client:
    client.submit(order | {"order_id": "parent"})
    if os.fork() == 0:
        client.submit(order | {"order_id": "child"})
        sys.exit()
    assert os.wait()[1] == 0
    assert client.get_order("child").status == "placed"
"""
