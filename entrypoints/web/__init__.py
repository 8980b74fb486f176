"""The HTTP server for the admin dashboard and incoming webhooks.

Expose only the webhook endpoints to the internet; keep the dashboard on a private network.
"""
