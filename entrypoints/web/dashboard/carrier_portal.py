"""Dashboard pages for labels from a carrier's portal: export the addresses, and upload the tracking numbers."""

from dataclasses import replace
from functools import partial

from orderwright.application.back_office.shipping.batch_shipping import BatchShipper
from orderwright.application.back_office.shipping.shipment_csv import read_shipments
from orderwright.application.support.files.text_files import MemoryFile
from orderwright.domain.errors import CommandRefused, reason_text
from orderwright.entrypoints.web.dashboard.form_parsing import upload_encoding
from orderwright.entrypoints.web.dashboard.pick_list import shipping_page
from orderwright.entrypoints.web.dashboard.roles import Role
from orderwright.entrypoints.web.dashboard.shipping import print_batch
from orderwright.entrypoints.web.dashboard.views import Page, RequestContext, Route, action_routes

MAX_ROWS = 1_000  # the preview's form must fit into a request


def tracking_file_form(name: str, _context: RequestContext) -> Page:
    return Page(f"forms/{name}.html")


def preview_tracking_file(context: RequestContext) -> Page:
    """Show what shipping the file's parcels would do. The preview's form passes on only their tracking data."""
    upload = context.request.files.get("file")
    if not upload:
        raise CommandRefused("choose the file that the carrier's portal has exported", field="file")
    form = context.request.form
    encoding = upload_encoding(context.request)
    shipper = BatchShipper(handler=context.runtime.handler(), actor=context.user.actor, asks_packer=True)
    try:
        shipments, warnings = read_shipments(
            MemoryFile(upload.read()),
            form.get("carrier", "").strip(),
            shipper.is_order,
            encoding=encoding,
            order_header=form.get("order_column", ""),
            tracking_header=form.get("tracking_column", ""),
            max_parcels=MAX_ROWS,
        )
    except CommandRefused as error:
        reason = reason_text(error, with_field=error.field != MemoryFile.NAME)
        raise CommandRefused(reason, field="file") from error
    page = shipping_page(context, shipper.plan(shipments), is_preview=True)
    return replace(page, data={**page.data, "file_warnings": warnings})


ROUTES = (
    Route("/addresses", "addresses", Role.WAREHOUSE, partial(print_batch, "addresses")),
    *action_routes("/tracking-file", "tracking_file", preview_tracking_file, tracking_file_form, Role.WAREHOUSE),
)
