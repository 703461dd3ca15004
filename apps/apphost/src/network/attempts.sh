# shellcheck shell=sh
# For the firewall's test: loads the table in $0, connects a second machine and two image builds, and prints the
# attempts that get a response, and the callers whose datagrams have arrived.
set -e
PATH=$PATH:/usr/sbin
SERVER='
import os, select, socket
tcp = socket.create_server(("", 9000))
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 9000))
if os.fork():
    os._exit(0)
while True:
    if tcp in select.select([tcp, udp], [], [])[0]:
        client = tcp.accept()[0]
        client.send(client.recv(16))
    else:
        name, sender = udp.recvfrom(16)
        print(name.decode(), flush=True)
        try:
            udp.sendto(name, sender)
        except PermissionError:
            pass
'
# The kernel refuses the repetition of a datagram whose response it has dropped.
CLIENT='
import select, socket, sys
client = socket.socket(type=socket.SOCK_DGRAM if sys.argv[1] == "udp" else socket.SOCK_STREAM)
client.settimeout(3)
client.connect((sys.argv[2], 9000))
while client.send(sys.argv[3].encode()) and not select.select([client], [], [], 0.2)[0]:
    pass
client.recv(1)
'
own() { setpriv --reuid 70001 "$@"; }
other() { setpriv --reuid 70002 "$@"; }
remote() { ip netns exec remote "$@"; }
build() { ip netns exec build2 "$@"; }
neighbor() { ip netns exec build3 "$@"; }
attempt() { if "$1" /usr/bin/python3 -c "$CLIENT" "$2" "$3" "$1" 2>/dev/null; then printf '%s ' "$1-$2"; fi; }

mount -t tmpfs tmpfs /run
ip netns add remote
ip link add here type veth peer there netns remote
ip address add 10.99.0.1/24 dev here
remote ip address add 10.99.0.2/24 dev there
for link in lo here; do ip link set "$link" up; done
remote ip link set there up
ip link add builds type bridge
ip address add 10.98.0.1/24 dev builds
ip link set builds up
for number in 2 3; do
    ip netns add "build$number"
    ip link add "port$number" type veth peer inside netns "build$number"
    ip link set "port$number" master builds up
    ip -netns "build$number" address add "10.98.0.$number/24" dev inside
    ip -netns "build$number" link set inside up
    ip -netns "build$number" route add default via 10.98.0.1
done
printf '%s\n' "$0" | nft --file -
for server in own remote neighbor; do "$server" /usr/bin/python3 -c "$SERVER" >"/run/$server"; done

for protocol in tcp udp; do
    for caller in own other remote; do attempt "$caller" "$protocol" 10.99.0.1; done
    attempt build "$protocol" 10.98.0.1
done
for caller in own other; do attempt "$caller" replica 10.99.0.2; done
attempt build neighbor 10.98.0.3
printf 'arrived: %s' "$(uniq /run/own | tr '\n' ' ')"
