"""Rules and steps for parcels: labels, picking, departures, tracking, and units that left unplanned."""
