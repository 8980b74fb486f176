"""Use cases that read state, shared by all entry points.

Arguments take encoded IDs (`domain.id_encoding.encode_id`). Summaries and rows have decoded IDs; the domain objects inside a
result keep the encoded form. Personal data is decrypted only when the caller passes `personal_data=True`.
"""
