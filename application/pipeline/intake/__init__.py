"""Order intake: validate and store orders submitted from a file, a queue or a program."""
