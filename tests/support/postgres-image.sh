#!/bin/sh
# `postgres-image.sh DIR`: writes the build context of an image with this machine's PostgreSQL. Tests cannot pull images.
set -eu
mkdir -p "$1/root/tmp" "$1/root/usr/bin"
cd "$1"
chmod 1777 root/tmp
ln -s usr/bin root/bin
for program in sh bash env awk sed grep tar gzip flock setpriv unshare nice cat chmod chown cp cut date df du head id ls mkdir \
    mktemp mv od paste readlink rm sleep sort stat sync tail test touch tr true locale xargs; do
    cp "/usr/bin/$program" root/usr/bin
done
ldd root/usr/bin/* /usr/lib/postgresql/*/bin/* 2>/dev/null | grep '(0x' | grep -o '/[^ ]*' | sort -u | xargs cp -L --parents -t root
cp -r --parents -t root /usr/lib/postgresql /usr/share/postgresql /usr/share/zoneinfo /usr/lib/locale/C.utf8 /etc/passwd /etc/group
printf 'FROM scratch\nCOPY root /\nENV PATH=/usr/bin\n' >Dockerfile
