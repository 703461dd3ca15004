"""An app that tells of itself, and misbehaves when it is asked to."""

import os
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

KEPT = Path(os.environ["DATA_DIR"], "kept")
working = threading.Event()
working.set()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        working.wait()
        what, _, word = self.path[1:].partition("/")
        if self.headers["Upgrade"]:
            return self.echo()
        if what == "stream":
            return self.stream()
        if what == "hang":
            working.clear()
        if what == "slow":
            time.sleep(int(word) / 1000)
        if what == "keep":
            KEPT.write_text(word)
        if what == "say":
            print("out", word, flush=True)
            print("err", word, file=sys.stderr, flush=True)
        text = {
            "": lambda: Path("version").read_text() + " " + os.environ.get("GREETING", "-"),
            "built": lambda: Path("built").read_text(),
            "env": lambda: os.environ.get(word, "-"),
            "kept": lambda: KEPT.read_text() if KEPT.exists() else "-",
        }.get(what, lambda: str(os.getpid()))()
        self.send_response(500 if what == "fail" else 200)
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())

    do_POST = do_GET

    def echo(self):
        self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
        for line in self.rfile:
            self.wfile.write(line)

    def stream(self):
        self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")
        while True:
            self.wfile.write(b"1\r\n.\r\n")
            time.sleep(0.2)

    def log_message(self, *arguments):
        pass


ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()
