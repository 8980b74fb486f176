"""The needs-attention list: its query, its health findings, and the commands that remove an item."""
