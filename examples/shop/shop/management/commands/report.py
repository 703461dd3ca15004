from django.core.management import BaseCommand

from shop.models import Order


class Command(BaseCommand):
    help = "Says how business goes."

    def handle(self, **options):
        print(f"orders so far: {Order.objects.count()}")
