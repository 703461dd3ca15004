"""An ACME CA for what Pebble cannot do. It prints its port, checks no signatures, and logs orders to `orders`.

The first label of a host selects the behavior:

- `broken*`: the order gets a 500.
- `huge`: the response to the order is 2 MiB.
- `limited`: the account is rate limited until 2099.
- `unavailable`: the order gets a 503 that lasts until 2098.
- `slow`: validation lasts until the file `validate` exists, and issuance until the file `issue` does.
- `revoked`: the renewal window of the first certificate is in the past. All other windows are in 2097.
- `replaced`: an order with `replaces` is refused.
"""

import base64
import json
import os
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

orders = []
lock = threading.Lock()


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


def problem(status, kind, detail, **headers):
    return status, {"type": f"urn:ietf:params:acme:error:{kind}", "detail": detail}, headers


def until(year):
    return {"Retry-After": {2098: "Wed, 01 Jan 2098 00:00:00 GMT", 2099: "Thu, 01 Jan 2099 00:00:00 GMT"}[year]}


def sign(number, host, request):
    with open("extensions", "w") as file:
        file.write(f"subjectAltName=DNS:{host}\nauthorityKeyIdentifier=keyid\n")
    command = ["openssl", "x509", "-req", "-inform", "der", "-CA", "root.pem", "-CAkey", "root.key"]
    command += ["-days", "90", "-extfile", "extensions"]
    command += ["-set_serial", str(number + 1), "-subj", f"/CN={host}"]
    return subprocess.run(command, input=request, capture_output=True, check=True).stdout


def is_held(order, file):
    return order["label"] == "slow" and not os.path.exists(file)


def order_state(here, number):
    order = orders[number]
    if "chain" in order:
        status = "processing" if is_held(order, "issue") else "valid"
    else:
        status = "pending" if is_held(order, "validate") else "ready"
    return {
        "status": status,
        "authorizations": [f"{here}/authorization/{number}"],
        "finalize": f"{here}/finalize/{number}",
        "certificate": f"{here}/certificate/{number}",
        "replaces": order["replaces"],
    }


def new_order(here, payload):
    host, replaces = payload["identifiers"][0]["value"], payload.get("replaces")
    label = host.split(".")[0]
    with open("orders", "a") as file:
        print(host, "replaces" if replaces else "new", file=file)
    if label.startswith("broken"):
        return problem(500, "serverInternal", "broken")
    if label == "huge":
        return 201, b" " * (2 << 20), {}
    if label == "limited":
        return problem(429, "rateLimited", "too many new orders from this account", **until(2099))
    if label == "unavailable":
        return 503, b"<html>", until(2098)
    if label == "replaced" and replaces:
        return problem(409, "alreadyReplaced", "it has a replacement")
    orders.append({"host": host, "label": label, "replaces": replaces})
    return 201, order_state(here, len(orders) - 1), {"Location": f"{here}/order/{len(orders) - 1}"}


def respond(here, path, payload):
    resource, _, key = path[1:].partition("/")
    if resource == "dir":
        return 200, {name: f"{here}/{name}" for name in ("newNonce", "newAccount", "newOrder", "renewalInfo")}, {}
    if resource in ("newNonce", "newAccount"):
        return 200, {}, {"Location": f"{here}/account"}
    if resource == "newOrder":
        return new_order(here, payload)
    if resource == "renewalInfo":
        order = orders[int.from_bytes(decode(key.split(".")[1]), "big") - 1]
        year = 2020 if order["label"] == "revoked" and not order["replaces"] else 2097
        return 200, {"suggestedWindow": {"start": f"{year}-01-01T00:00:00Z", "end": f"{year}-01-02T00:00:00Z"}}, {}
    number = int(key)
    order = orders[number]
    challenge = {"type": "http-01", "url": f"{here}/challenge/{number}", "token": "token", "status": "pending"}
    if resource == "authorization":
        identifier = {"type": "dns", "value": order["host"]}
        return 200, {"identifier": identifier, "status": "pending", "challenges": [challenge]}, {}
    if resource == "challenge":
        open("challenged", "w").close()
        return 200, challenge, {}
    if resource == "certificate":
        return 200, order["chain"], {}
    if resource == "finalize":
        order["chain"] = sign(number, order["host"], decode(payload["csr"]))
        open(f"finalized-{order['label']}", "w").close()
    return 200, order_state(here, number), {}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        payload = json.loads(decode(request.get("payload", "")) or "{}")
        with lock:
            status, body, headers = respond(f"https://{self.headers['Host']}", self.path, payload)
        if not isinstance(body, bytes):
            body = b"" if self.command == "HEAD" else json.dumps(body).encode()
        self.send_response(status)
        for name, value in {"Replay-Nonce": "nonce", "Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    do_HEAD = do_POST = do_GET

    def log_message(self, *arguments):
        pass


class Server(ThreadingHTTPServer):
    request_queue_size = 64


root = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=root -days 900"
subprocess.run(f"{root} -keyout root.key -out root.pem".split(), capture_output=True, check=True)
server = Server(("127.0.0.1", 0), Handler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("server.pem", "server.key")
server.socket = tls.wrap_socket(server.socket, server_side=True)
print(f"{server.server_port:5}", end="", flush=True)
server.serve_forever()
