"""Combining the label formats that carriers return."""

from io import BytesIO
from random import Random

import pytest
import zxingcpp
from PIL import Image, ImageOps
from pypdf import PdfReader

from orderwright.application.back_office.shipping.label_file import LabelFile
from orderwright.domain.errors import CommandRefused
from orderwright.domain.shipping import LabelDocument


def label(text, kind="PNG", *, transparent=False, **options):
    image, output = Image.new("L", (800, 1200), "white"), BytesIO()
    bars = memoryview(zxingcpp.create_barcode(text, zxingcpp.BarcodeFormat.Code128).to_image(scale=2))
    image.paste(Image.frombytes("L", bars.shape[::-1], bars.tobytes()), (50, 570))
    if transparent:
        image = Image.merge("LA", [Image.new("L", image.size), ImageOps.invert(image)])
    image.save(output, kind, **options)
    return LabelDocument(media_type="image/png" if kind == "PNG" else "application/pdf", content=output.getvalue())


def test_png_and_pdf_labels_keep_their_order_size_and_barcodes():
    file = LabelFile()
    file.add(label("A", dpi=(72, 72)))
    file.add(label("B", "PDF", resolution=100))
    file.add(label("C", transparent=True, dpi=(400, 400)))
    pages = PdfReader(BytesIO(file.content())).pages
    assert [(page.mediabox.width / 72, page.mediabox.height / 72) for page in pages] == [(4, 6), (8, 12), (2, 3)]
    assert [zxingcpp.read_barcode(page.images[0].image.convert("L")).text for page in pages] == ["A", "B", "C"]


def test_zpl_labels_are_joined_and_another_format_is_refused():
    file = LabelFile()
    for content in (b"^XA^FD1^XZ", b"^XA^FD2^XZ"):
        file.add(LabelDocument(media_type="application/zpl", content=content))
    with pytest.raises(CommandRefused, match="different format"):
        file.add(label("A"))
    assert (file.media_type, file.content()) == ("application/zpl", b"^XA^FD1^XZ\n^XA^FD2^XZ")


@pytest.mark.parametrize("kind", ["PNG", "PDF"])
def test_a_truncated_file_is_refused_without_damaging_the_batch(kind):
    file, intact = LabelFile(), label("A", kind)
    file.add(intact)
    for length in [0, *Random(1).sample(range(len(intact.content) * 9 // 10), 10)]:
        with pytest.raises(CommandRefused, match="unreadable"):
            file.add(LabelDocument(media_type=intact.media_type, content=intact.content[:length]))
    assert len(PdfReader(BytesIO(file.content())).pages) == 1
