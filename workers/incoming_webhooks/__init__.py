"""Process the incoming webhooks that the web server has saved in the database."""
