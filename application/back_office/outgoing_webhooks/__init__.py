"""Outgoing webhooks, which notify a shop's applications of business events over HTTP."""
