"""Long-running loops: step worker, relay, projector, intake, webhooks, alerts and the dead-letter consumer."""

# Import paths of earlier releases resolve to the aliases in `former_names`.
if __name__ == "workers":
    __path__ = [f"{__path__[0]}/../src/orderwright/former_names/workers"]
else:
    __path__.append(__path__[0].removesuffix("workers") + "former_names/workers")
