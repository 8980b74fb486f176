"""The sources of needs-attention items. An order's page lists its items in this sequence."""

from orderwright.application.back_office.attention.source import Source
from orderwright.application.back_office.attention.sources import (
    breakers,
    damaged_orders,
    jobs,
    order_rules,
    parcels,
    shops,
    stock,
)

SOURCES: tuple[type[Source], ...] = (
    breakers.Breakers,
    jobs.MissingCode,
    damaged_orders.DamagedOrders,
    order_rules.OrderRules,
    parcels.LateParcels,
    jobs.DeadLetters,
    jobs.OverdueCalls,
    jobs.MissingSteps,
    jobs.StalledAllocations,
    stock.UnknownSkus,
    stock.NeededTransfers,
    stock.TransferCounts,
    stock.LateDeliveries,
    shops.ShopOrders,
    shops.ShopCounts,
)
