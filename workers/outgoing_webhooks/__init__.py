"""The `webhook-sender` process, which delivers outgoing webhooks."""
