"""Adapters that connect the application to PostgreSQL, message brokers, etcd and external services."""

import sys

# Import paths of earlier releases resolve to the aliases in `former_names`.
if __name__ == "infrastructure":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/infrastructure"]
else:
    __path__.append(f"{sys.modules['orderwright'].__path__[0]}/former_names/infrastructure")
