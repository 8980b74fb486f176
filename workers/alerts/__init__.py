"""`orderwright alerts`: email operators about problems that need attention, and send a daily summary."""
