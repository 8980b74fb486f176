"""Serve product images at their original size, so that the example needs no thumbnail library."""

from types import SimpleNamespace

from django.core.files.storage import default_storage


class OriginalImages:
    def generate_thumbnail(self, source, **_options):
        return SimpleNamespace(url=default_storage.url(str(source)))

    def delete_thumbnails(self, source):
        pass
