"""Background workers that accept and process orders, update read models, handle webhooks and send alerts."""

import sys

# Import paths of earlier releases resolve to the aliases in `former_names`.
if __name__ == "workers":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/workers"]
else:
    __path__.append(f"{sys.modules['orderwright'].__path__[0]}/former_names/workers")
