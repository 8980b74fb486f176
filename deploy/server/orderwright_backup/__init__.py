"""Stream, check and restore the backup of a single server, with PostgreSQL's and Debian's tools.

`release.sh` installs this package outside the releases. It imports nothing from them, and only `unwrap_keys.py` needs
more than the standard library.
It loads none of Orderwright's settings, so it cannot call a provider.
"""
