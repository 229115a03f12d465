# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""The Django project around the recipes for orders and for Celery. test_frameworks.py copies it,
and adds the recipes as views.py, tasks.py and billing.py.

Its processes and the test direct each other through files in their common directory:

    calls     a line for each call of the payment provider
    answer    the provider answers only when this file exists
    ended     a request has ended

mail.py describes its own files.
"""
