"""An SSH server for tests: `ssh_server.py HOST_KEY AUTHORIZED_KEYS` answers on loopback, and says at which port.

Whoever has a key of AUTHORIZED_KEYS may run git there.
"""

import asyncio
import shlex
import subprocess
import sys

import asyncssh

HOST_KEY, AUTHORIZED_KEYS = sys.argv[1:]


async def run(process):
    pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
    git = await asyncio.create_subprocess_exec(*shlex.split(process.command), **pipes)
    await process.redirect(stdin=git.stdin, stdout=git.stdout, stderr=git.stderr)
    process.exit(await git.wait())


async def main():
    server = await asyncssh.listen(
        "127.0.0.1",
        0,
        server_host_keys=[HOST_KEY],
        authorized_client_keys=AUTHORIZED_KEYS,
        process_factory=run,
        encoding=None,
    )
    print(server.get_port(), flush=True)
    await server.wait_closed()


asyncio.run(main())
