"""An authority that makes accounts, and takes no order before 2099. It prints its port."""

import json
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        here = f"https://{self.headers['Host']}"
        status, body = {
            "/dir": (200, {name: f"{here}/{name}" for name in ("newNonce", "newAccount", "newOrder")}),
            "/newOrder": (429, {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many"}),
        }.get(self.path, (200, {}))
        self.send_response(status)
        self.send_header("Replay-Nonce", "nonce")
        self.send_header("Location", f"{here}/account")
        self.send_header("Retry-After", "Thu, 01 Jan 2099 00:00:00 GMT")
        body = b"" if self.command == "HEAD" else json.dumps(body).encode()
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    do_HEAD = do_POST = do_GET

    def log_message(self, *arguments):
        pass


server = HTTPServer(("127.0.0.1", 0), Handler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("server.pem", "server.key")
server.socket = tls.wrap_socket(server.socket, server_side=True)
print(f"{server.server_port:5}", end="", flush=True)
server.serve_forever()
