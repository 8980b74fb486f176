"""Read-only queries shared by the CLI, the dashboard and the API.

Pass order IDs and SKUs percent-encoded, as the database stores them. Results contain decoded IDs, except inside domain
objects. Personal data is decrypted only if the caller asks for it.
"""
