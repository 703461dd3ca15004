import time

from django.core.management import BaseCommand
from django.db import OperationalError, connection

from shop.models import Order


class Command(BaseCommand):
    help = "Ships what is ordered, for ever."

    def handle(self, **options):
        while True:
            try:
                if count := Order.objects.filter(shipped=False).update(shipped=True):
                    print(f"shipped {count}", flush=True)
            except OperationalError as error:
                print(f"waiting for the database: {error}", flush=True)
                connection.close()
            time.sleep(1)
