from os import environ

ALLOWED_HOSTS = ["*"]  # The ingress hands on the app's own routes alone.
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "APP_DIRS": True}]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
MEDIA_ROOT = environ["DATA_DIR"]
LOGGING = {"version": 1, "handlers": {"log": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["log"]}}

# Onward says where the app `db` is. Stage and production each have a database there; the password is `PGPASSWORD`.
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": environ["DB_HOST"],
        "PORT": environ["DB_PORT"],
        "NAME": environ["ONWARD_APP"],
        "USER": "postgres",
    }
}
