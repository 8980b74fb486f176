"""The results that `Client` returns."""

import typing as _typing

from orderwright.application.api.models import AttentionItem as AttentionItem
from orderwright.application.api.models import ComponentLine as ComponentLine
from orderwright.application.api.models import DeadLetter as DeadLetter
from orderwright.application.api.models import DeadLetterGroup as DeadLetterGroup
from orderwright.application.api.models import Document as Document
from orderwright.application.api.models import Hold as Hold
from orderwright.application.api.models import IncomingStock as IncomingStock
from orderwright.application.api.models import Order as Order
from orderwright.application.api.models import OrderBalance as OrderBalance
from orderwright.application.api.models import OrderEdit as OrderEdit
from orderwright.application.api.models import OrderLine as OrderLine
from orderwright.application.api.models import Page as Page
from orderwright.application.api.models import Parcel as Parcel
from orderwright.application.api.models import Stock as Stock
from orderwright.application.api.models import StockLevel as StockLevel
from orderwright.application.bundles.models import Bundle as Bundle
from orderwright.application.bundles.models import BundleChange as BundleChange
from orderwright.application.bundles.models import BundleComponent as BundleComponent
from orderwright.application.custom_steps.queries import OrderStep as OrderStep
from orderwright.application.orders.emails import OrderEmail as OrderEmail
from orderwright.application.projections.order_stages import FulfillmentStatus as FulfillmentStatus
from orderwright.application.projections.order_stages import OrderStatus as OrderStatus
from orderwright.application.projections.order_stages import PaymentStatus as PaymentStatus
from orderwright.application.queries.customer import Customer as Customer
from orderwright.application.returns.queries import ReturnEntry as ReturnEntry
from orderwright.application.returns.queries import ReturnLine as ReturnLine
from orderwright.application.shipping.batch_types import PrintBatch as PrintBatch
from orderwright.application.shipping.batch_types import SkippedParcel as SkippedParcel
from orderwright.application.stock.models import StockMovement as StockMovement
from orderwright.domain.process.accounts.refund_outcome import RefundOutcome as RefundOutcome
from orderwright.domain.text import TextValue as TextValue

if not _typing.TYPE_CHECKING:  # type checkers cannot read a computed list, so they use the `as` imports
    __all__ = [name for name in dir() if not name.startswith("_")]
