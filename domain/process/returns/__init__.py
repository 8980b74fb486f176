"""Rules that connect returns with the parcels, payment and stock of an order."""
