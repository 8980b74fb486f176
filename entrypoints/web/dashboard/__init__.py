"""Admin dashboard for orders, the warehouse, dead letters, the pipeline and stock, as a WSGI application.

Each feature's module declares its views and `ROUTES`, and `routes` joins them. `app` authenticates and dispatches
requests. Forms run the same commands as the CLI. All state is in the database, so any number of processes can serve the
dashboard.
"""
