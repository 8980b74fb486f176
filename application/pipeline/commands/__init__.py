"""The mechanism of commands: base classes, handlers, results and validation.

Each command is one class in its subject's package, such as `orders` or `stock`, and `CommandHandler.execute` runs it.
"""
