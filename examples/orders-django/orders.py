"""A Django view that charges each order once (docs/services/transactions.md)."""

import json
import os
import urllib.request

import distlock
from django.db import connection, models, transaction
from django.http import HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import path
from django.views.decorators.http import require_POST


class Order(models.Model):
    id = models.TextField(primary_key=True)
    cents = models.IntegerField()
    charge_id = models.TextField(null=True)
    token = models.BigIntegerField(default=0)

    objects = models.Manager()

    class Meta:
        app_label = "shop"
        db_table = "orders"


class StaleToken(Exception):
    """Another holder has stored its token in the order."""


@transaction.non_atomic_requests  # ATOMIC_REQUESTS would commit after the release
@require_POST
def charge_view(request: HttpRequest, order_id: str) -> HttpResponse:
    try:
        charge(order_id)
    except (distlock.Busy, distlock.Unavailable, distlock.Lost, StaleToken) as error:
        return HttpResponse(f"try again: {error}", content_type="text/plain", status=503)
    return HttpResponse("paid", content_type="text/plain")


def charge(order_id: str) -> None:
    """Charges an order unless it is paid. After an error, it is safe to call it again."""
    with transaction.atomic(durable=True):  # fails inside another transaction
        get_object_or_404(Order, id=order_id)  # an unknown ID must not create a lock
    connection.close()  # a waiter needs no connection
    with distlock.hold("orders", key=order_id, wait=30) as hold:
        with transaction.atomic(durable=True):
            Order.objects.filter(id=order_id, token__lte=hold.token).update(token=hold.token)
            order = get_object_or_404(Order, id=order_id)
        if order.token > hold.token:
            raise StaleToken(f"order {order_id}: stale fencing token {hold.token}, the order has {order.token}")
        if order.charge_id is not None:
            return
        connection.close()  # the database might restart during the call
        hold.check()
        charge_id = pay(idempotency_key=order_id, cents=order.cents)
        with transaction.atomic(durable=True):
            changed = Order.objects.filter(id=order_id, token=hold.token).update(charge_id=charge_id)
        if not changed:
            raise StaleToken(f"recording order {order_id}: stale fencing token {hold.token}")


def pay(idempotency_key: str, cents: int) -> str:
    """Returns the ID of the charge. Replace it with your provider's client."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": idempotency_key}
    body = json.dumps({"cents": cents}).encode()
    request = urllib.request.Request(os.environ["PAYMENTS_URL"], body, headers)
    with urllib.request.urlopen(request, timeout=30) as response:
        charge_id = json.load(response).get("id")
    if not charge_id:
        raise ValueError("the payment service responded without a charge ID")
    return str(charge_id)


urlpatterns = [path("orders/<order_id>/charge", charge_view)]
