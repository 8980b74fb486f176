"""Adapters for external services: payment gateways, carriers, warehouses, risk assessment and email."""
