"""The `web` role: an HTTP server for the admin dashboard and incoming webhooks.

Serve only the webhooks on a public address.
"""
