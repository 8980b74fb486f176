"""The core: accept orders, run their steps, and replay their events.

Code belongs here if every order depends on it, or if all commands and queries share it. Of the other folders of
`application`, it may import only `support`.
"""
