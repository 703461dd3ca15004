"""Start and stop the server under test, for the tests that need servers of their own."""

import errno
import json
import os
import random
import shlex
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent


@dataclass(frozen=True)
class Tls:
    """Files in PEM: the server's certificate and key, and the certificates of the clients that may connect."""

    certificate: str
    key: str
    clients: str


@dataclass(frozen=True)
class Options:
    """How a server is to run. What is in the folder `data` survives a restart."""

    data: Path
    host: str = "127.0.0.1"
    port: int = 0
    storages: tuple[str, ...] = ("1",)
    read_only: bool = False
    invalidation_queue_size: int = 100
    invalidation_age: float | None = None
    transaction_timeout: float | None = None
    tls: Tls | None = None
    client_conflict_resolution: bool = False


# A launcher turns options with a port into the command that runs a server until SIGTERM.
Launcher = Callable[[Options], list[str]]


def stock(options: Options) -> list[str]:
    """Stock ZEO. The variable ZEO_MSGPACK makes it speak M5, as with runzeo."""
    command = [sys.executable, str(HERE / "stock.py"), "--address", f"{options.host}:{options.port}"]
    command += ["--data", str(options.data), "--invalidation-queue-size", str(options.invalidation_queue_size)]
    command += [argument for name in options.storages for argument in ("--storage", name)]
    if options.read_only:
        command += ["--read-only"]
    if options.client_conflict_resolution:
        command += ["--client-conflict-resolution"]
    if options.invalidation_age is not None:
        command += ["--invalidation-age", str(options.invalidation_age)]
    if options.transaction_timeout is not None:
        command += ["--transaction-timeout", str(options.transaction_timeout)]
    if options.tls:
        command += ["--tls", options.tls.certificate, options.tls.key, options.tls.clients]
    if os.environ.get("ZEO_MSGPACK"):
        command += ["--msgpack"]
    return command


def onward(options: Options) -> list[str]:
    """Onward: the command in ONWARD_ZEO_COMMAND, such as `onward serve --config`, and a configuration file."""
    # THE PLACE TO CHANGE when the server's configuration does. Strings of JSON are strings of TOML.
    settings = {
        "listen": f"{options.host}:{options.port}",
        "create": True,
        "msgpack": bool(os.environ.get("ZEO_MSGPACK")),
        "read_only": options.read_only,
    }
    # An age asks for a longer memory than the queue's. Without a size there is no end of it.
    if options.invalidation_age is None:
        settings["invalidation_queue_size"] = options.invalidation_queue_size
    if options.transaction_timeout is not None:
        settings["transaction_timeout_s"] = round(options.transaction_timeout)
    if options.tls:
        settings["certificate"] = options.tls.certificate
        settings["key"] = options.tls.key
        settings["clients"] = options.tls.clients
    lines = [f"data_dir = {json.dumps(str(options.data))}", "", "[zeo]"]
    lines += [f"{name} = {json.dumps(value)}" for name, value in settings.items()]
    # Several servers run at a time.
    for other in ("http", "peer", "dns", "ingress", "dhcp", "tftp"):
        lines += [f"[{other}]", 'listen = "127.0.0.1:0"']
    config = options.data.with_name(f"{options.data.name}.toml")
    config.write_text("\n".join(lines) + "\n")
    return [*shlex.split(os.environ["ONWARD_ZEO_COMMAND"]), str(config)]


LAUNCHERS: dict[str, Launcher] = {"onward": onward, "stock": stock}


RESERVATIONS: list[socket.socket] = []


def free_port(host: str) -> int:
    """Reserve a free port until this process exits, with the socket name that libs/ports uses."""
    while True:
        port = random.randrange(20_000, 32_000)
        name = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            name.bind(f"\0onward-port-{port}")
            socket.create_server((host, port)).close()
        except OSError as error:
            name.close()
            if error.errno != errno.EADDRINUSE:
                raise
        else:
            RESERVATIONS.append(name)
            return port


def accepts(address: tuple[str, int]) -> bool:
    """Whether a server listens there."""
    try:
        socket.create_connection(address, timeout=1).close()
    except OSError:
        return False
    return True


def start(command: list[str], address: tuple[str, int]) -> Callable[[], None]:
    """Start a server, wait until it listens, and return what stops it."""
    process = subprocess.Popen(command)
    deadline = time.monotonic() + 30
    while not accepts(address):
        if process.poll() is not None:
            raise RuntimeError(f"the server ended with {process.returncode}: {shlex.join(command)}")
        if time.monotonic() > deadline:
            process.kill()
            raise RuntimeError(f"the server does not listen on {address}: {shlex.join(command)}")
        time.sleep(0.02)

    def stop() -> None:
        process.terminate()
        try:
            process.wait(10)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise RuntimeError("the server did not stop within 10 s of SIGTERM") from None

    return stop


def forget(data: Path) -> None:
    """Remove a server's data."""
    shutil.rmtree(data, ignore_errors=True)
