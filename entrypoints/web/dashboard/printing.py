"""Dashboard views that serve shipping labels and packing slips."""

from werkzeug import Response

from orderwright.application.shipping.batch_types import FILE_SUFFIXES, Selection
from orderwright.application.shipping.html_documents import CONTENT_SECURITY_POLICY, HTML
from orderwright.entrypoints.web.dashboard.request_context import Page, RequestContext, ViewResult
from orderwright.entrypoints.web.dashboard.warehouse import PAGE_SIZE


def batch(kind: str, context: RequestContext) -> ViewResult:
    """Serve the `labels` or `slips` of the selected parcels, or else of the pick list page."""
    if parcels := context.request.args.getlist("parcel"):
        return _print(kind, context, Selection(parcels=parcels))
    return _print(kind, context, Selection(pick_list=True, warehouse=context.query_param("warehouse"), limit=PAGE_SIZE))


def single(kind: str, context: RequestContext, number: int, order_id: str) -> ViewResult:
    """Serve the label or slip of one parcel."""
    return _print(kind, context, Selection(parcels=[f"{order_id}/{number}"]))


def return_label(context: RequestContext, number: int, order_id: str) -> Response:
    """Serve the label of a return."""
    file = context.services.print_batches.return_label(order_id, number, actor=context.user.actor)
    return _file_response("return-label", file.content(), file.media_type)


def _print(kind: str, context: RequestContext, selection: Selection) -> ViewResult:
    """Serve the file. If parcels would be missing from it, list them and offer to print the others."""
    print_batches = context.services.print_batches
    build = print_batches.labels if kind == "labels" else print_batches.slips
    result = build(selection, actor=context.user.actor, all_or_nothing=True)
    if result.content:
        return _file_response(kind, result.content, result.media_type)
    status = 200 if result.parcels or selection.pick_list else 409
    return Page("skipped_parcels.html", {"kind": kind, "batch": result}, status)


def _file_response(name: str, content: bytes, media_type: str) -> Response:
    # The dashboard's own policy would block embedded images and some browsers' PDF viewers.
    policy = CONTENT_SECURITY_POLICY if media_type == HTML else "default-src 'self'; style-src 'unsafe-inline'"
    disposition = "attachment" if media_type == "application/zpl" else "inline"
    headers = {
        "Content-Security-Policy": f"{policy}; frame-ancestors 'none'",
        "Content-Disposition": f"{disposition}; filename={name}{FILE_SUFFIXES[media_type]}",
    }
    return Response(content, mimetype=media_type, headers=headers)
