"""Real servers that tests start on 127.0.0.1 and stop by the end of the test session."""
