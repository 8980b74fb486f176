"""Exchange orders and stock with online shops, and import their order files.

Code belongs here if it translates between another system's orders and Orderwright's. It may import the other three
folders of `application`.
"""
