"""Check what emails, the customer's page and packing slips need: valid catalogs and the warehouses' addresses."""

from collections.abc import Iterable, Iterator, Sequence

from orderwright.application.back_office.doctor.findings import Finding
from orderwright.application.back_office.translations.catalogs import Catalogs, read_directory, shop_catalogs
from orderwright.application.pipeline.settings.startup_settings import Settings
from orderwright.application.support.files.file_problem import FileProblem

_MAX_LISTED = 10


def examine(settings: Settings, slip_problems: Sequence[FileProblem]) -> Iterator[Finding]:
    yield from _catalogs(settings)
    yield from _packing_slip(slip_problems)
    yield from _addresses(settings)


def _catalogs(settings: Settings) -> Iterator[Finding]:
    if settings.customer_translations is None:
        return
    languages, problems = read_directory(settings.customer_translations)
    if problems:
        fix = "correct the file and restart Orderwright; until then, customers get the fallback texts"
        yield Finding.fail("catalogs", _describe(problems), fix=fix)
    elif not languages:
        why = f"{settings.customer_translations} has no catalog"
        yield Finding.warn("catalogs", why, fix="name each file after its language, such as it.po")
    else:
        yield Finding.ok("catalogs", ", ".join(f"{tag}: {len(texts)} text(s)" for tag, texts in languages.items()))
        yield from _missing_texts(shop_catalogs(settings.mail_language, languages), languages)


def _missing_texts(catalogs: Catalogs, languages: Iterable[str]) -> Iterator[Finding]:
    """Name the texts that a catalog lacks, such as those that a new release has added."""
    gaps = [f"{tag} lacks {_describe(keys, ', ')}" for tag in languages if (keys := catalogs.missing_keys(tag))]
    if gaps:
        why = f"customers get some texts in another language: {'; '.join(gaps)}"
        fix = (
            "copy these entries from application/back_office/translations/messages.pot, "
            "translate them, and restart Orderwright"
        )
        yield Finding.warn("translations", why, fix=fix)


def _packing_slip(problems: Sequence[FileProblem]) -> Iterator[Finding]:
    if problems:
        fix = "correct the template; until then, packing slips use the built-in one"
        yield Finding.fail("packing slip", _describe(problems), fix=fix)


def _addresses(settings: Settings) -> Iterator[Finding]:
    """Warn if Orderwright itself serves the page or prints packing slips. Emails make the addresses required."""
    is_shown = settings.customer_url or "manual" in settings.warehouse_services
    missing = [warehouse.id for warehouse in settings.warehouses if warehouse.id not in settings.ship_from]
    if is_shown and missing:
        why = f"warehouse {', '.join(missing)} has no address, so customers get no return or pickup address"
        yield Finding.warn("shop address", why, fix=f"add [ship_from.{missing[0]}] (docs/how-to/email.md)")


def _describe(problems: Sequence[FileProblem | str], separator: str = "; ") -> str:
    more = [f"and {len(problems) - _MAX_LISTED} more"] if len(problems) > _MAX_LISTED else []
    return separator.join([*map(str, problems[:_MAX_LISTED]), *more])
