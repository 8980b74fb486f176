"""The HTTP server for the API, the admin dashboard, incoming webhooks, Prometheus metrics and the customer's page.

The webhook endpoints and the customer's page must be reachable from the internet. Keep the dashboard on a private network.
"""
