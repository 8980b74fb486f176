"""Commands that refund, collect and record payments, and the effect of other commands on an order's money."""
