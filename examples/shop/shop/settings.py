from os import environ

ALLOWED_HOSTS = ["*"]  # The ingress hands on the app's own routes alone.
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
MEDIA_ROOT = environ["DATA_DIR"]
LOGGING = {"version": 1, "handlers": {"log": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["log"]}}

# The `postgres` add-on sets these variables. Stage and production each get their own database.
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": environ["PGHOST"],
        "PORT": environ["PGPORT"],
        "NAME": environ["PGDATABASE"],
        "USER": environ["PGUSER"],
        "PASSWORD": environ["PGPASSWORD"],
    }
}
