"""An address that refuses connections: this process binds the port and never listens on it."""

import atexit
import socket

_socket = socket.socket()
_socket.bind(("127.0.0.1", 0))
atexit.register(_socket.close)

CLOSED_ADDRESS = f"127.0.0.1:{_socket.getsockname()[1]}"
