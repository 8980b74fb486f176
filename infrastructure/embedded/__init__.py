"""An embedded PostgreSQL server, so that Orderwright runs on a machine with only Python installed.

The binaries come from conda-forge or the system. This package manages the server's lifecycle itself to recover
correctly from crashes: it adopts a server left running by a crashed process, does not mistake a zombie or a reused PID
for the server, and never removes `postmaster.pid`, which PostgreSQL uses to protect the data.
"""

from orderwright.infrastructure.embedded.binaries import Binaries, find_binaries
from orderwright.infrastructure.embedded.server import EmbeddedPostgres, EmbeddedStatus, ServerAddress

__all__ = ["Binaries", "EmbeddedPostgres", "EmbeddedStatus", "ServerAddress", "find_binaries"]
