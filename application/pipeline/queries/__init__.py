"""What the queries of all subjects share: the audit log, event views, points in time, jobs and display formats.

Every query takes order IDs and SKUs percent-encoded, as the database stores them. Results contain decoded IDs, except
inside domain objects. Personal data is decrypted only if the caller asks for it.
"""
