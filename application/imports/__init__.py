"""Convert the order exports of shops and marketplaces, and submit them."""
