"""The HTTP server for the API, the admin dashboard, incoming webhooks and Prometheus metrics.

The webhook endpoints must be reachable from the internet. Keep the dashboard on a private network.
"""
