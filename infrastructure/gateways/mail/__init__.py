"""Customer emails and staff alerts over SMTP. Template rendering and delivery are independent of each other."""
