"""What staff, customers and operators see and do.

The commands, reports and checks of one subject, such as returns or stock, belong here. They may import `pipeline` and
`support`.
"""
