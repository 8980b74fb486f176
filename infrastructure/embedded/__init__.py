"""An embedded PostgreSQL server, so that Orderwright runs on a machine with only Python installed.

The binaries come from conda-forge or the operating system. This package starts and stops the server itself so that it
can recover safely from crashes. For example, it reuses a server that a crashed Orderwright process left running.
"""

from orderwright.infrastructure.embedded.binaries import find_binaries
from orderwright.infrastructure.embedded.server import EmbeddedPostgres

__all__ = ["EmbeddedPostgres", "find_binaries"]
