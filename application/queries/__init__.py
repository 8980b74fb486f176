"""Read-only queries shared by the CLI, the dashboard and the other entry points.

Callers must pass IDs in their stored form, which `domain.id_encoding.encode_id` produces. Results contain IDs as
originally submitted, except inside domain objects, which keep the stored form. Personal data is decrypted only when the
caller passes `personal_data=True`.
"""
