"""Compares our events with the books of others: the payment gateway's, and those of whoever counted the stock. Reads only, while everything runs."""
