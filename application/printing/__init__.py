"""Build printable files of shipping labels and packing slips."""
