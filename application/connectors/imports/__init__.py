"""Import orders from files exported by Shopify, WooCommerce, Amazon and other sales channels."""
