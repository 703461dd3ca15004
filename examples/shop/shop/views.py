from os import environ

from django.http import FileResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.urls import path

from .models import Order


def orders(request):
    if "picture" in request.FILES:
        Order.objects.create(picture=request.FILES["picture"])
        return redirect("/")
    return render(request, "orders.html", {"title": environ["TITLE"], "orders": Order.objects.order_by("-id")[:50]})


def picture(request, order):
    return FileResponse(get_object_or_404(Order, id=order).picture.open(), as_attachment=True)


urlpatterns = [path("", orders), path("pictures/<int:order>", picture)]
