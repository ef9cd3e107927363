from django.http import HttpResponse
from django.urls import path

from .models import Order


def place(request, name):
    Order.objects.get_or_create(name=name)
    return HttpResponse(f"{name}\n")


def names(request):
    return HttpResponse("\n".join(Order.objects.values_list("name", flat=True)))


urlpatterns = [
    path("", lambda request: HttpResponse("version-1")),
    path("orders", names),
    path("orders/<name>", place),
]
