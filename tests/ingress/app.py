"""Responds with what it has received, and stores what the test uploads."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        if self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            self.close_connection = True
            return
        seen = f"app {self.path} prefix={self.headers['X-Forwarded-Prefix']} auth={self.headers['Authorization']}\n"
        body = (seen * (1000 if self.path.endswith("/long") else 1)).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("X-Powered-By", "Python")
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        kind, name = self.path[1:].split("/")
        file = Path("media", name)
        if kind == "link":
            file.symlink_to(os.path.expandvars(body.decode()))
        else:
            file.write_bytes(body)
        self.do_GET()

    def log_message(self, *arguments: object) -> None:
        pass


Path(os.environ["DATA_DIR"], "private").write_text("private")
ThreadingHTTPServer((os.environ["HOST"], int(os.environ["PORT"])), Handler).serve_forever()
