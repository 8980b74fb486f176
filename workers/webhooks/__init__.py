"""Process stored incoming webhooks."""
