"""Stores numbered records in PostgreSQL if it has a DATABASE_URL, and otherwise in SQLite in its data directory."""

import os
import sqlite3
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import psycopg2


def connect():
    if url := os.environ.get("DATABASE_URL"):
        return psycopg2.connect(url, connect_timeout=os.environ.get("PGCONNECT_TIMEOUT", "2"))
    return sqlite3.connect(Path(os.environ["DATA_DIR"], "records.db"))


def execute(statement):
    with closing(connect()) as connection, connection:
        cursor = connection.cursor()
        # As most apps do, this one carries on with an empty database.
        cursor.execute("CREATE TABLE IF NOT EXISTS records (number bigint)")
        cursor.execute(statement)
        return cursor.fetchall() if cursor.description else []


class Handler(BaseHTTPRequestHandler):
    def respond(self, text):
        self.send_response(200)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        if self.path == "/records":
            rows = execute("SELECT number FROM records")
            self.respond(" ".join(str(number) for (number,) in rows))
        else:
            self.respond(Path("VERSION").read_text())

    def do_POST(self):
        execute(f"INSERT INTO records VALUES ({int(self.path[1:])})")
        self.respond("stored")

    def log_message(self, *_):
        pass


ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()
