"""The names under which customers and shops know carriers.

EasyPost names a carrier after the type of its account, such as `FedExDefault`. Events, the API, webhooks and the rate
settings keep that name, so it is translated only for emails, the customer's page and shops. Each common name is spelled
as in Shopify's list of tracking companies, because Shopify follows a parcel only under the exact name.
"""

_ACCOUNT_TYPES = {
    "Amazon": ("AmazonShipping",),
    "Asendia USA": ("AsendiaUsa",),
    "Australia Post": ("AustraliaPost",),
    "Better Trucks": ("BetterTrucks",),
    "Canada Post": ("CanadaPost",),
    "CDL Last Mile": ("ColumbusLastMile",),
    "Couriers Please": ("CouriersPlease",),
    "Deutsche Post": ("DeutschePost", "DeutschePostUK"),
    "DHL": ("DHLPaket",),
    "DHL eCommerce": ("DhlEcs", "DHLGlobalMail"),
    "DHL eCommerce Asia": ("DHLEcommerceAsia",),
    "DHL Express": ("DHLExpress", "DHLExpressDefault"),
    "DPD": ("DPDNL",),
    "DPD Local": ("InterlinkExpress",),
    "DPD UK": ("DPDUK",),
    "FedEx": ("FedExDefault", "FedExSmartPost", "FedExCrossBorder"),
    "Lasership": ("LaserShipV2",),
    "Lone Star Overnight": ("LSO",),
    "Loomis": ("LoomisExpress",),
    "OnTrac": ("OnTracV3",),
    "Royal Mail": ("RoyalMail", "RoyalMailV3"),
    "SF Express": ("SFExpress",),
    "TForce Final Mile": ("TForce", "TforceConcise"),
    "Uni Uni": ("UniUni",),
    "United Delivery Service": ("UDS",),
    "UPS": ("UPSDAP", "UPSSurePost", "UPSMailInnovations", "UPSIparcel"),
    "USPS": ("UspsShip",),
}
_COMMON_NAMES = {alias.casefold(): name for name, types in _ACCOUNT_TYPES.items() for alias in (name, *types)}


def common_carrier_name(carrier: str) -> str:
    """Return the name to show to customers and shops. An unknown name stays as it is."""
    return _COMMON_NAMES.get(carrier.casefold(), carrier)
