"""Returns, exchanges and claims for lost or damaged parcels: their commands and queries."""
