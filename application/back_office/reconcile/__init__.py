"""Reconcile stored events with payment gateway records and stock counts. Read-only and safe on a running system."""
