"""Stores runtime settings and leases (locks that expire unless renewed) in etcd, for multi-host deployments.

This package calls etcd's v3 JSON API with urllib3. Orderwright imports the package only if the `coordination_url`
setting is set.
"""
