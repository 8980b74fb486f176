"""Helpers for files, logs, threads and calls of the shop's code.

Code belongs here only if it contains no rule about orders and no library does its job. It imports no other folder of
`application`.
"""
