"""Settings for local development only."""

import os
from pathlib import Path

import oscar
from oscar.defaults import *  # noqa: F403
from psycopg.conninfo import conninfo_to_dict

WEBHOOK_SECRET = os.environ.get("SHOP_WEBHOOK_SECRET")
PROVIDER_FILE = Path.cwd() / "payments.sqlite3"
_database = conninfo_to_dict(os.environ["SHOP_DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _database.pop("dbname"),
        "OPTIONS": _database,
        "ATOMIC_REQUESTS": True,
    }
}
_statuses = ("Shipped", "Delivered", "Partially delivered", "Undelivered", "Cancelled")
OSCAR_INITIAL_ORDER_STATUS = "Pending"
OSCAR_ORDER_STATUS_PIPELINE = dict.fromkeys(("Pending", *_statuses), _statuses)  # Orderwright can correct an outcome

# The rest is ordinary Oscar configuration.
DEBUG = True
SECRET_KEY = "insecure-example-key"
TIME_ZONE = "UTC"
SITE_ID = 1
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
ROOT_URLCONF = "shop.urls"
STATIC_URL, MEDIA_URL, MEDIA_ROOT = "/static/", "/media/", Path.cwd() / "media"
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
OSCAR_ALLOW_ANON_CHECKOUT = True
OSCAR_THUMBNAILER = "shop.thumbnails.OriginalImages"
INSTALLED_APPS = ["shop", *oscar.INSTALLED_APPS]
AUTHENTICATION_BACKENDS = ["oscar.apps.customer.auth_backends.EmailBackend"]
HAYSTACK_CONNECTIONS = {"default": {"ENGINE": "haystack.backends.simple_backend.SimpleEngine"}}
MIDDLEWARE = [
    "django.contrib.sessions.middleware.SessionMiddleware",
    "django.middleware.csrf.CsrfViewMiddleware",
    "django.contrib.auth.middleware.AuthenticationMiddleware",
    "django.contrib.messages.middleware.MessageMiddleware",
    "oscar.apps.basket.middleware.BasketMiddleware",
]
TEMPLATES = [
    {
        "BACKEND": "django.template.backends.django.DjangoTemplates",
        "APP_DIRS": True,
        "OPTIONS": {
            "context_processors": [
                "django.template.context_processors.request",
                "django.contrib.auth.context_processors.auth",
                "django.contrib.messages.context_processors.messages",
                "oscar.apps.search.context_processors.search_form",
                "oscar.apps.checkout.context_processors.checkout",
                "oscar.core.context_processors.metadata",
            ]
        },
    }
]
