from django.apps import apps
from django.conf import settings
from django.conf.urls.static import static
from django.contrib.admin.views.decorators import staff_member_required
from django.urls import include, path
from django.views.generic import RedirectView

from shop import checkout, dashboard, webhooks

order_page = staff_member_required(dashboard.OrderView.as_view(), login_url="dashboard:login")
urlpatterns = [
    path("checkout/preview/", checkout.CheckoutView.as_view(preview=True)),
    path("dashboard/orders/<int:number>/", order_page),
    path("webhooks/orderwright/", webhooks.receive),
    path("catalogue/", RedirectView.as_view(url="/catalogue/blue-cup_1/")),  # the product list needs a search engine
    path("i18n/", include("django.conf.urls.i18n")),
    path("", include(apps.get_app_config("oscar").urls[0])),
    *static(settings.MEDIA_URL, document_root=settings.MEDIA_ROOT),
]
