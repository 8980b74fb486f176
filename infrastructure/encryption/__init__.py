"""Encrypt personal data with one key per customer. Destroying a key erases that data (crypto-shredding)."""
