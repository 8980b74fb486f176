"""The event feed, which lets developers read stored events for their own projections, handlers and exports."""
