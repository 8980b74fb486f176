"""Render packing slips as one self-contained HTML file, each slip in its order's language.

`packing_slip.html` in `customer_templates` replaces the part that the customer reads. The warnings for the packer stay
above it, in English. A missing logo or a broken template must not stop the warehouse, so the slips then do without.
"""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple

from jinja2 import ChoiceLoader, Environment, FunctionLoader, PackageLoader, PrefixLoader
from markupsafe import Markup

from orderwright.application.back_office.shipping.html_documents import TEMPLATES, data_url
from orderwright.application.back_office.shipping.pick_list import PickItem, PickListEntry
from orderwright.application.back_office.translations.catalogs import load_catalogs
from orderwright.application.back_office.translations.shop_details import ShopDetails, address_lines
from orderwright.application.pipeline.queries.locale_formatting import amount, format_long_date
from orderwright.application.pipeline.settings.branding import read_logo, shop_name
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.diagnostics.logger import get_logger
from orderwright.application.support.files.file_problem import FileProblem, template_problem
from orderwright.application.support.files.text_files import read_text
from orderwright.domain.errors import Misconfigured
from orderwright.domain.values import Address, Money, OrderLine

log = get_logger()

_TEMPLATE = "packing_slip.html"


class Slip(NamedTuple):
    """The contents of a packing slip. `warning` says why the parcel must not ship, or is empty.

    The names in `parcel.goods` end with the personalization, because shops' own templates rely on that. `lines` has
    the order's lines by number, with their plain names.
    """

    parcel: PickListEntry
    lines: Mapping[int, OrderLine]
    barcode: str
    warning: str
    backordered: Sequence[tuple[str, str, int]]  # SKU, name and quantity
    language: str
    ordered_at: datetime
    is_link_emailed: bool = True  # a connected shop's own emails do not link to the customer's page
    open_invoice: Money | None = None


def render_slips(slips: Sequence[Slip], settings: Settings) -> bytes:
    try:
        return _render(slips, settings, settings.customer_templates)
    except Exception as error:
        if settings.customer_templates is None:
            raise
        # The error's text can quote the customer's data.
        log.warning("packing slips use the built-in template; run `orderwright doctor`", reason=type(error).__name__)
        return _render(slips, settings, None)


def template_problems(settings: Settings) -> list[FileProblem]:
    """Render a sample slip with the shop's template, if it has one."""
    directory = settings.customer_templates
    if directory is None or not (directory / _TEMPLATE).exists():
        return []
    try:
        _render([_sample(settings)], settings, directory)
    except Exception as error:  # noqa: BLE001 - a template can raise any exception
        paths = {str(path) for path in directory.iterdir()}
        return [template_problem(error, paths, default=str(directory / _TEMPLATE))]
    return []


def _render(slips: Sequence[Slip], settings: Settings, directory: Path | None) -> bytes:
    """Embed the shop's logo once for all slips."""
    catalogs = load_catalogs(settings)
    details = ShopDetails.from_settings(settings)
    logo = _logo(settings)
    template = _environment(directory).get_template(_TEMPLATE)
    sheets = []
    for slip in slips:
        t = catalogs.translator(slip.language)
        invoice = slip.open_invoice
        note = slip.parcel.gift_message or slip.parcel.note  # the recipient of a gift must not read the buyer's note
        body = template.render(
            **t.variables(),
            **details.variables(t),
            parcel=slip.parcel._replace(note=note),
            lines=slip.lines,
            barcode=slip.barcode,
            backordered=slip.backordered,
            order_date=format_long_date(slip.ordered_at.astimezone(settings.zone), t.locale),
            address_lines=partial(address_lines, locale=t.locale),
            shop=shop_name(settings),
            still_to_pay=amount(invoice.amount, invoice.currency, t.locale) if invoice else "",
            logo=bool(logo),
            return_days=settings.return_window_days,
            has_page=bool(settings.customer_url) and slip.is_link_emailed,
        )
        sheets.append({**t.variables(), "slip": slip, "body": Markup(body)})  # noqa: S704 - the template escapes
    return TEMPLATES.get_template("packing_slips.html").render(sheets=sheets, logo=logo).encode()


def _environment(directory: Path | None) -> Environment:
    def load_custom(name: str) -> tuple[str, str, None] | None:
        path = directory / name if directory else None
        return (read_text(path), str(path), None) if path and path.is_file() else None

    if directory is None:
        return TEMPLATES
    builtin = PackageLoader(__package__)
    loaders = [FunctionLoader(load_custom), PrefixLoader({"builtin": builtin}), builtin]
    return TEMPLATES.overlay(loader=ChoiceLoader(loaders))


def _logo(settings: Settings) -> str:
    try:
        return data_url(*read_logo(settings.customer_logo)) if settings.customer_logo else ""
    except Misconfigured as error:
        log.warning("packing slips have no logo", reason=str(error))
        return ""


def _sample(settings: Settings) -> Slip:
    parcel = PickListEntry(
        order_id="1001",
        parcel=1,
        warehouse=settings.warehouses[0].id,
        goods=[PickItem(1, "CUP", "Cup", 2)],
        to=Address(name="Customer", street="1 Main Street", city="Bath", country="GB"),
        service="standard",
        note="Thank you",
        tracking="1Z999",
        due=None,
        pickup=False,
    )
    lines = {1: OrderLine(number=1, sku="CUP", name="Cup", quantity=2, amount=1000)}
    return Slip(parcel, lines, "1001", "", [("TEA", "Tea", 1)], "", datetime(2027, 1, 15, tzinfo=UTC))
