from django.db import models


class Order(models.Model):
    """A picture that is to be printed."""

    picture = models.FileField(upload_to="uploads")
    shipped = models.BooleanField(default=False)
