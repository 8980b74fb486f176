"""Stream, check and restore the backup of a single server, with PostgreSQL's and Debian's tools.

`release.sh` installs this package outside the releases. It uses only the standard library and reads none of
Orderwright's settings, so it cannot call a provider.
"""
