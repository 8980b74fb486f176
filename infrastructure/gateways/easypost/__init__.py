"""Carrier adapter for EasyPost (docs.easypost.com)."""
