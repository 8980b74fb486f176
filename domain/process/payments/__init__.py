"""Rules and steps for an order's money: authorization, capture, refunds, the balance, and provider updates."""
