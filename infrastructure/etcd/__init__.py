"""etcd backend for runtime settings and leases in multi-host deployments.

`settings_store` and `leases` implement the application ports on top of `client`. The client calls the JSON gateway of
the v3 API, which every member provides, using urllib3 (the `etcd` extra). This package is imported only if
`coordination_url` is set.
"""
