"""The event types and payload schemas of outgoing webhooks, with one module per feature.

Users depend on these schemas, so never rename, remove or change an existing field. Adding a field is safe. Payloads are
stored unencrypted, so they must not contain personal data or free-text notes.
"""
