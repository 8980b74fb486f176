"""The texts that customers read, in each language, and the shop's details that go with them."""
