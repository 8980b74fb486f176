"""Call the shop's own code: custom steps, business rules, subscription handlers, projections and adapters.

The engine is synchronous, so the caller's thread always waits for the result. Start with `calls.py`, which uses:

- `event_loop.py` to run an `async def` function, which a worker can end through `cancellation.py`;
- `django_support.py` to treat each call as Django treats a request;
- `failures.py` to describe an exception without personal data.

`adapter_proxy.py` applies `calls.py` to each method of a custom adapter.
"""
