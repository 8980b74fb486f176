"""Tests for warehouses that have their own service, buy their labels or do not track their stock."""
