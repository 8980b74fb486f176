"""The event feed: stored events in their public form, for users' projections, subscriptions and exports."""
