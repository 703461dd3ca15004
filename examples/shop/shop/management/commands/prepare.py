from pathlib import Path

import psycopg
from django.conf import settings
from django.core.management import BaseCommand, call_command
from psycopg import sql


class Command(BaseCommand):
    help = "Makes the database where it is missing, and migrates it."

    def handle(self, **options):
        # With something in `$DATA_DIR`, all copies are placed on this node before the first upload comes.
        Path(settings.MEDIA_ROOT, "uploads").mkdir(exist_ok=True)
        it = settings.DATABASES["default"]
        with psycopg.connect(host=it["HOST"], port=it["PORT"], user=it["USER"], autocommit=True) as server:
            if not server.execute("SELECT 1 FROM pg_database WHERE datname = %s", [it["NAME"]]).fetchone():
                server.execute(sql.SQL("CREATE DATABASE {}").format(sql.Identifier(it["NAME"])))
        call_command("migrate")
