"""The role `web`: what others may ask of this installation, or tell it, over HTTP.

    serve    what an address offers, by name, and the role itself       hooks    what outside services tell us by themselves
    server   HTTP with limits, and a drain                              pages    what people look at

A public address is given `hooks` alone.
"""
