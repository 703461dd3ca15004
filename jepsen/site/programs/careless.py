"""An app that uses up one resource. It exits with 0 only if nothing has stopped it, or if the resource has no limit."""

import contextlib
import os
import resource
import socket
import subprocess
import sys
import time
from pathlib import Path

DATA = Path(os.environ["DATA_DIR"])
MEBIBYTE = 1 << 20


def serve() -> None:
    """Floods the log while the file `flood` exists."""
    with socket.create_server((os.environ["HOST"], int(os.environ["PORT"])), backlog=4096):
        (DATA / "started").touch()
        while True:
            if (DATA / "flood").exists():
                print(("x" * 200 + "\n") * 1000, flush=True)
            time.sleep(0.01)


def log() -> None:
    (DATA / "flood").touch()
    time.sleep(15)


def disk() -> None:
    with (DATA / "filler").open("wb", buffering=0) as file:
        for _ in range(1000):
            file.write(bytes(MEBIBYTE))
            time.sleep(0.05)


def inodes() -> None:
    for number in range(100_000):
        (DATA / f"filler{number}").touch()
        time.sleep(0.005)


def memory() -> None:
    blocks = [b"x" * MEBIBYTE for _ in range(2000)]
    print(len(blocks))


def processes() -> None:
    try:
        for _ in range(1000):
            subprocess.Popen(["sleep", "8"])
    finally:
        time.sleep(5)


def connections(host: str) -> None:
    """To the ingress at `host`, and then to the app's own private port."""
    hold((host, 7480))
    hold((os.environ["CARELESS_HOST"], int(os.environ["CARELESS_PORT"])))


def hold(address: tuple[str, int]) -> None:
    limit = min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 16_000)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    held = []
    with contextlib.suppress(OSError):
        while True:
            held.append(socket.create_connection(address, timeout=3))
    print(len(held), "connections")
    time.sleep(8)
    for connection in held:
        connection.close()


def tidy() -> None:
    for path in DATA.iterdir():
        if path.name.startswith(("filler", "flood")):
            path.unlink()


def main() -> None:
    name, *arguments = sys.argv[1:]
    globals()[name](*arguments)


main()
