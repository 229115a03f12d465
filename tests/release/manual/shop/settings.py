# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Django's settings. The test chooses ATOMIC_REQUESTS through the environment."""

import os

SECRET_KEY = "test"
ALLOWED_HOSTS = ["testserver"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.sqlite3",
        "NAME": "shop.db",
        "ATOMIC_REQUESTS": os.environ.get("ATOMIC_REQUESTS") == "True",
        "OPTIONS": {"timeout": 60},
    }
}
