"""Boots an emulated Debian machine for each running instance in moto, as EC2 would.

Usage: hypervisor.py SYSTEM. SYSTEM is the directory with the kernel, and the file `disk` is the image. Each machine has its
private address on the bridge `vpc`, and is also reached at its Elastic IP address. Security groups are not enforced.
"""

import base64
import http.server
import json
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import boto3

GATEWAY = "10.0.0.1"
SEED_PORT = 8000
ec2 = boto3.client("ec2")


def background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def copy(source, sink):
    try:
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
    except OSError:
        sink.close()


def forward(public, private, port):
    with socket.create_server((public, port)) as listener:
        while True:
            client, _ = listener.accept()
            try:
                server = socket.create_connection((private, port))
            except OSError:
                client.close()
                continue
            background(copy, client, server)
            background(copy, server, client)


def write_seed(instance):
    """Writes the documents of cloud-init's NoCloud data source."""
    name = instance["InstanceId"]
    attribute = ec2.describe_instance_attribute(InstanceId=name, Attribute="userData")
    meta = {"instance-id": name, "local-hostname": name}
    if "KeyName" in instance:
        pairs = ec2.describe_key_pairs(KeyNames=[instance["KeyName"]], IncludePublicKey=True)
        meta["public-keys"] = [pairs["KeyPairs"][0]["PublicKey"]]
    seed = Path(name)
    seed.mkdir()
    (seed / "user-data").write_bytes(base64.b64decode(attribute["UserData"]["Value"]))
    (seed / "meta-data").write_text(json.dumps(meta))
    (seed / "vendor-data").write_text("")


def boot(instance, number):
    write_seed(instance)
    name, tap = instance["InstanceId"], f"tap{number}"
    subprocess.run(["ip", "tuntap", "add", tap, "mode", "tap"], check=True)
    subprocess.run(["ip", "link", "set", tap, "master", "vpc", "up"], check=True)
    address = instance["PrivateIpAddress"]
    # moto chooses from 10.0.0.0/8 unless the request names a subnet.
    route = f"{GATEWAY}:255.0.0.0" if address.startswith("10.") else "172.31.0.1:255.255.0.0"
    arguments = (
        f"root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 ip={address}::{route}::eth0:off "
        f"network-config=disabled ds=nocloud-net;s=http://{GATEWAY}:{SEED_PORT}/{name}/"
    )
    command = (
        f"qemu-system-x86_64 -m 1500 -cpu max -display none -serial file:{name}.log "
        f"-kernel {sys.argv[1]}/vmlinuz -initrd {sys.argv[1]}/initrd.img -drive file=disk,format=raw,if=virtio,snapshot=on "
        f"-nic tap,ifname={tap},script=no,downscript=no,model=virtio,mac=52:54:00:00:00:{number:02x} -append"
    )
    return subprocess.Popen([*command.split(), arguments])


def main():
    seeds = http.server.ThreadingHTTPServer((GATEWAY, SEED_PORT), http.server.SimpleHTTPRequestHandler)
    background(seeds.serve_forever)
    machines, forwarded = {}, set()
    while True:
        for reservation in ec2.describe_instances()["Reservations"]:
            (instance,) = reservation["Instances"]
            name = instance["InstanceId"]
            if instance["State"]["Name"] != "running":
                if name in machines:
                    machines[name].kill()
                    machines[name].wait()
            elif name not in machines:
                machines[name] = boot(instance, len(machines) + 1)
            elif (public := instance.get("PublicIpAddress", "")).startswith("127.") and public not in forwarded:
                forwarded.add(public)
                for port in (22, 80, 7400):
                    background(forward, public, instance["PrivateIpAddress"], port)
        time.sleep(2)


main()
