"""Background workers that accept and process orders, update read models, handle webhooks and send alerts."""

# Import paths of earlier releases resolve to the aliases in `former_names`.
if __name__ == "workers":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/workers"]
else:
    __path__.append(__path__[0].removesuffix("workers") + "former_names/workers")
