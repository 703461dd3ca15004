"""A git server for tests: `server.py ROOT CERTIFICATE` answers on loopback over TLS, and says at which port.

/open/NAME     the repository ROOT/NAME
/old/NAME      the same as a server that hands out nothing but refs
/private/NAME  the same for user `me` with password `to@ken`
ROOT/lfs/ID    what is there is handed out by the protocol of Git LFS
/api/...       takes the states of commits with that password as the token, and adds a line to ROOT/statuses for each
"""

import base64
import http.server
import json
import os
import ssl
import subprocess
import sys

ROOT, CERTIFICATE = sys.argv[1:]
LOGIN = "Basic " + base64.b64encode(b"me:to@ken").decode()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        path, _, query = self.path.partition("?")
        _, kind, path = path.split("/", 2)
        if kind == "private" and self.headers.get("Authorization") != LOGIN:
            return self.answer(401, b"", {"WWW-Authenticate": 'Basic realm="git"'})
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if kind == "api" and self.headers.get("Authorization") == "Bearer to@ken":
            with open(os.path.join(ROOT, "statuses"), "a") as statuses:
                print(self.path, json.loads(body)["state"], file=statuses)
            return self.answer(201, b"{}", {})
        if path.endswith("/info/lfs/objects/batch"):
            return self.lfs(kind, json.loads(body))
        if path.startswith("lfs/"):
            with open(os.path.join(ROOT, path), "rb") as content:
                return self.answer(200, content.read(), {})
        environment = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": ROOT,
            "GIT_HTTP_EXPORT_ALL": "1",
            "REQUEST_METHOD": self.command,
            "PATH_INFO": "/" + path,
            "QUERY_STRING": query,
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
            "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
            "GIT_PROTOCOL": "" if kind == "old" else self.headers.get("Git-Protocol", ""),
        }
        answer = subprocess.run(["git", "http-backend"], input=body, env=environment, stdout=subprocess.PIPE).stdout
        head, _, body = answer.partition(b"\r\n\r\n")
        headers = dict(line.split(": ", 1) for line in head.decode().split("\r\n"))
        self.answer(int(headers.pop("Status", "200").split()[0]), body, headers)

    do_POST = do_GET

    def lfs(self, kind, asked):
        objects = []
        for wanted in asked["objects"]:
            if os.path.exists(os.path.join(ROOT, "lfs", wanted["oid"])):
                link = f"https://{self.headers['Host']}/{kind}/lfs/{wanted['oid']}"
                wanted["actions"] = {"download": {"href": link}}
            else:
                wanted["error"] = {"code": 404, "message": "it is not here"}
            objects.append(wanted)
        body = json.dumps({"transfer": "basic", "objects": objects}).encode()
        self.answer(200, body, {"Content-Type": "application/vnd.git-lfs+json"})

    def answer(self, status, body, headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        pass


server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(CERTIFICATE)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
print(server.server_port, flush=True)
server.serve_forever()
