from pathlib import Path

from django.conf import settings
from django.core.management import BaseCommand, call_command


class Command(BaseCommand):
    help = "Creates the upload directory and migrates the database."

    def handle(self, **options):
        # Once `$DATA_DIR` is not empty, Onward places all replicas on this node. That must happen before the first upload.
        Path(settings.MEDIA_ROOT, "uploads").mkdir(exist_ok=True)
        call_command("migrate")
