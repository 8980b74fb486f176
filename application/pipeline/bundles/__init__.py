"""Define bundles, and derive their stock from that of their components."""
