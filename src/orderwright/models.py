"""The results that `Client` returns."""

import typing as _typing

from orderwright.application.back_office.api.models import AttentionItem as AttentionItem
from orderwright.application.back_office.api.models import ComponentLine as ComponentLine
from orderwright.application.back_office.api.models import DeadLetter as DeadLetter
from orderwright.application.back_office.api.models import DeadLetterGroup as DeadLetterGroup
from orderwright.application.back_office.api.models import Decline as Decline
from orderwright.application.back_office.api.models import Document as Document
from orderwright.application.back_office.api.models import Hold as Hold
from orderwright.application.back_office.api.models import IncomingStock as IncomingStock
from orderwright.application.back_office.api.models import OmittedOrder as OmittedOrder
from orderwright.application.back_office.api.models import Order as Order
from orderwright.application.back_office.api.models import OrderBalance as OrderBalance
from orderwright.application.back_office.api.models import OrderEdit as OrderEdit
from orderwright.application.back_office.api.models import OrderLine as OrderLine
from orderwright.application.back_office.api.models import Page as Page
from orderwright.application.back_office.api.models import Parcel as Parcel
from orderwright.application.back_office.api.models import Stock as Stock
from orderwright.application.back_office.api.models import StockLevel as StockLevel
from orderwright.application.back_office.custom_steps.queries import OrderStep as OrderStep
from orderwright.application.back_office.orders.emails import OrderEmail as OrderEmail
from orderwright.application.back_office.returns.queries import ReturnEntry as ReturnEntry
from orderwright.application.back_office.returns.queries import ReturnLine as ReturnLine
from orderwright.application.back_office.shipping.batch_types import PrintBatch as PrintBatch
from orderwright.application.back_office.shipping.batch_types import SkippedParcel as SkippedParcel
from orderwright.application.back_office.stock.models import Reservation as Reservation
from orderwright.application.back_office.stock.models import ReservationLine as ReservationLine
from orderwright.application.back_office.stock.models import ReservedStock as ReservedStock
from orderwright.application.back_office.stock.models import StockMovement as StockMovement
from orderwright.application.pipeline.bundles.models import Bundle as Bundle
from orderwright.application.pipeline.bundles.models import BundleChange as BundleChange
from orderwright.application.pipeline.bundles.models import BundleComponent as BundleComponent
from orderwright.application.pipeline.projections.order_stages import FulfillmentStatus as FulfillmentStatus
from orderwright.application.pipeline.projections.order_stages import OrderStatus as OrderStatus
from orderwright.application.pipeline.projections.order_stages import PaymentStatus as PaymentStatus
from orderwright.application.pipeline.queries.customer import Customer as Customer
from orderwright.domain.process.accounts.refund_outcome import RefundOutcome as RefundOutcome
from orderwright.domain.text import TextValue as TextValue

if not _typing.TYPE_CHECKING:  # type checkers cannot read a computed list, so they use the `as` imports
    __all__ = [name for name in dir() if not name.startswith("_")]
