"""Combine several shipping labels into one printable file.

PDF and PNG labels become the pages of a PDF file. Labels in ZPL, the language of Zebra label printers, are
concatenated. SVG labels are embedded in an HTML page.
"""

from io import BytesIO

from PIL import Image
from pypdf import PdfReader, PdfWriter

from orderwright.application.back_office.shipping.html_documents import HTML, render_svg_labels
from orderwright.domain.errors import CommandRefused
from orderwright.domain.shipping import LabelDocument

PDF = "application/pdf"
ZPL = "application/zpl"
LABEL_WIDTH_INCHES = 4
MIN_PRINTER_DPI = 150  # a lower value in a PNG file is a screen default, not the label's scale
MAX_PIXELS = 40_000_000  # an A4 page at 600 dpi fits

_FILE_TYPES = {PDF: PDF, "image/png": PDF, ZPL: ZPL, "image/svg+xml": HTML}


class LabelFile:
    """A file under construction. The first label determines `media_type`."""

    def __init__(self) -> None:
        self.media_type = ""
        self._parts: list[bytes] = []

    def add(self, *labels: LabelDocument) -> None:
        """Append all labels or none. Raises `CommandRefused` if one is unreadable or needs a different type of file."""
        media_type = self.media_type
        parts = []
        for label in labels:
            media_type = media_type or _FILE_TYPES[label.media_type]
            if media_type != _FILE_TYPES[label.media_type]:
                raise CommandRefused(
                    f"the label has a different format ({label.media_type}) from the other labels in the batch; "
                    "print it separately"
                )
            parts.append(_as_pdf(label) if media_type == PDF else label.content)
        self._parts += parts
        self.media_type = media_type

    def content(self) -> bytes:
        if self.media_type == PDF:
            return _merge_pdfs(self._parts)
        return render_svg_labels(self._parts) if self.media_type == HTML else b"\n".join(self._parts)


def _as_pdf(label: LabelDocument) -> bytes:
    """Convert or rewrite one label, so that a damaged file cannot fail the whole batch later."""
    try:
        return _merge_pdfs([label.content]) if label.media_type == PDF else _png_to_pdf(label.content)
    except Exception as error:  # both parsers raise many types of errors for damaged files
        raise CommandRefused("the label file is unreadable; print it from the carrier's website") from error


def _merge_pdfs(files: list[bytes]) -> bytes:
    writer = PdfWriter()
    output = BytesIO()
    for reader in [PdfReader(BytesIO(content)) for content in files]:
        if not reader.pages:
            raise ValueError("the PDF has no pages")
        writer.append(reader, import_outline=False)
    writer.write(output)
    return output.getvalue()


def _png_to_pdf(content: bytes) -> bytes:
    """Store the image in black and white. Pillow would compress other modes as JPEG, which blurs barcodes."""
    image = Image.open(BytesIO(content), formats=["PNG"])
    output = BytesIO()
    if image.width * image.height > MAX_PIXELS:
        raise ValueError("the image is too large")
    dpi = round(image.info.get("dpi", (0, 0))[0])
    page = Image.alpha_composite(Image.new("RGBA", image.size, "white"), image.convert("RGBA"))
    page.convert("L").convert("1", dither=Image.Dither.NONE).save(
        output, "PDF", resolution=dpi if dpi >= MIN_PRINTER_DPI else min(image.size) / LABEL_WIDTH_INCHES
    )
    return output.getvalue()
