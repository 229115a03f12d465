# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The models that the recipes use. No constraint prevents a duplicate, so only the lock does."""

from django.db import models


class Order(models.Model):
    is_paid = models.BooleanField()


class Payment(models.Model):
    account_id = models.IntegerField()
