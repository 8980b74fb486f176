"""Keep open orders safe when the payment gateway, the carrier or a warehouse service is replaced.

An order belongs to one provider of each service (`core/providers.py`). Before a job that depends on a service starts,
`steps/provider_guard.py` compares that provider with the worker's:

| The order's provider is | The order has there | The worker |
|---|---|---|
| The worker's | Anything | Runs the job |
| Not compared yet | Anything | Compares them first (`application/pipeline/engine/provider_tracker.py`) |
| Another one | No unfinished work | Assigns the order to its own provider, and runs the job |
| Another one | Unfinished work | Makes the order wait, and lists it for staff |

The wait ends when a worker has the order's provider again, when the work ends in another way, or when staff dismiss
the item. Even then, two invariants hold:

- A request that names a payment, label or pick goes only to the provider that issued it. Other workers record it as
  rejected, so the ordinary rules list an unpaid parcel or an owed refund.
- A call with an unknown outcome is never repeated at another provider. It becomes a dead letter for staff to resolve.
"""
