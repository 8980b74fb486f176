"""An address that refuses connections, because its port belongs to the client side of an open connection.

A socket that is only bound would also reserve the port, but macOS lets a connection to such a socket time out.
"""

import atexit
import socket

with socket.create_server(("127.0.0.1", 0)) as _listener:
    _client = socket.create_connection(_listener.getsockname(), source_address=("127.0.0.1", 0))
    _server, _ = _listener.accept()
atexit.register(_client.close)
atexit.register(_server.close)

CLOSED_ADDRESS = f"127.0.0.1:{_client.getsockname()[1]}"
