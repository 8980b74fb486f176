"""Rules and steps for returns and claims: what can be returned, restocking, refunds, replacements and labels."""
