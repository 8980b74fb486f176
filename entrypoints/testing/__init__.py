"""The pytest plugin that runs the pipeline inside the tests of a shop's application."""
