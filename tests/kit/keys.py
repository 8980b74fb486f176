"""The master key of tests and benchmarks that use `DATABASE_URL`."""

from orderwright.infrastructure.encryption.master_key import DEVELOPMENT_KEY

MASTER_KEY_ENV = {"ORDERWRIGHT_PREVIOUS_MASTER_KEY": DEVELOPMENT_KEY}
"""It names the public key, so that processes share data with earlier releases and with stores that a test builds.

It uses the variable of the previous key, so that a test's own `master_key` or `master_key_file` takes precedence.
"""
