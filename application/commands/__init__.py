"""Use cases that change orders and stock. Each is one command class, run by `CommandHandler.execute`."""
