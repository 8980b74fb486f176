"""The steps that concern a whole order: cancelling it, closing it, and emailing its customer."""
