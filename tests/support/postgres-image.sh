#!/bin/sh
# `postgres-image.sh DIR [PREFIX [PATRONI]]`: writes the build context of an image with this machine's PostgreSQL, or the one in
# PREFIX, and with the Patroni in that directory. Tests cannot pull images.
set -eu
mkdir -p "$1/root/tmp" "$1/root/usr/bin"
cd "$1"
chmod 1777 root/tmp
ln -s usr/bin root/bin
for program in sh bash env awk sed grep tar gzip flock setpriv unshare nice cat chmod chown cp cut date df du find head id ln ls mkdir \
    mktemp mv od paste readlink rm sleep sort stat sync tail test touch tr true locale xargs tee wc; do
    cp "/usr/bin/$program" root/usr/bin
done
ldd root/usr/bin/* /usr/lib/postgresql/*/bin/* 2>/dev/null | grep '(0x' | grep -o '/[^ ]*' | sort -u | xargs cp -L --parents -t root
cp -r --parents -t root /usr/lib/postgresql /usr/share/postgresql /usr/share/zoneinfo /usr/lib/locale/C.utf8 /etc/passwd /etc/group
# That installation works only at its own path, and also links to libdl, libpthread and librt.
if [ -n "${2:-}" ]; then
    rm -r root/usr/lib/postgresql/*/bin
    mkdir -p "root$2"
    cp -a "$2/bin" "$2/lib" "$2/share" "root$2"
    cp -L --parents -t root /lib/*-linux-gnu/lib[dpr][lt]*.so.?
fi
if [ -n "${3:-}" ]; then
    cp -L /usr/bin/openssl /usr/bin/sha256sum "$3/patroni" root/usr/bin
    tar -c -C / usr/bin/python3 "$(readlink -f /usr/bin/python3)" /usr/lib/python3.* "${3%/*}" 2>/dev/null | tar -x -C root
    install -D /dev/null root/usr/lib/ssl/openssl.cnf
    ldd /usr/bin/python3 /usr/bin/openssl /usr/lib/python3.*/lib-dynload/*.so | grep '(0x' | grep -o '/[^ ]*' | sort -u |
        xargs cp -L --parents -t root
    cp -L --parents -t root /lib/*-linux-gnu/lib[dpr][lt]*.so.?
fi
chmod -R a+rX root
printf 'FROM scratch\nCOPY root /\nENV PATH=%s/usr/bin\n' "${2:+$2/bin:}" >Dockerfile
