"""From submissions to accepted orders: a file, a queue or a program brings them, one gate and one transaction accept them."""
