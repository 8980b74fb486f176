"""Generate the pages in docs/reference from the code. Run `make reference`."""
