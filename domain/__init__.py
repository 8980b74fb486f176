"""Business rules for orders, payments, fulfillment and stock. Pure code: no clock, randomness or I/O."""

# Backward compatibility: the top-level name `domain` exposes only aliases of what the first release exported.
if __name__ == "domain":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/domain"]
