"""The adapter for the WooCommerce REST API, version 3."""
