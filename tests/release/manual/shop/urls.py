# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The recipe's view, and two callers that use it wrongly."""

import rlock
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path

from shop.views import pay


@transaction.non_atomic_requests
def pay_in_lock(request: HttpRequest, order_id: int) -> HttpResponse:
    with rlock.lock(f"order/{order_id}"):
        return pay(request, order_id)


def pay_in_transaction(request: HttpRequest, order_id: int) -> HttpResponse:
    """With ATOMIC_REQUESTS, Django has begun a transaction for this view."""
    return pay(request, order_id)


urlpatterns = [
    path("orders/<int:order_id>/pay", pay),
    path("orders/<int:order_id>/pay-in-lock", pay_in_lock),
    path("orders/<int:order_id>/pay-in-transaction", pay_in_transaction),
]
