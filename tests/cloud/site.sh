#!/usr/bin/env bash
# From an empty account to an app on a pool's machine, and back. The machines run systemd, cloud-init and sshd.

# shellcheck source=tests/cloud/ec2.sh
source tests/cloud/ec2.sh
start_ec2
strip -o onward "$TEST_ONWARD"
unset ONWARD_SERVER ONWARD_CA ONWARD_TOKEN
export XDG_CONFIG_HOME="$PWD/my config" PATH=$PWD:$PATH
remote() { ssh -F "$XDG_CONFIG_HOME/onward/cloud/lab/ssh_config" server "$@"; }
running() { aws "len(ec2.describe_instances(Filters=[{'Name': 'instance-state-name', 'Values': ['running']}])['Reservations'])"; }

printf 'echo "no mirror" >&2\r\nfalse\r\n' >failing.sh
refuses 'cannot set up the server: ' onward cloud create lab --allow 127.0.0.1 --setup failing.sh --yes
echo "ok: a failed setup script is reported"
printf '#!/bin/bash\r\ntouch "/etc/it'\''s set up"\r\n' >setup.sh
onward cloud create lab --setup setup.sh -o json >site.json 2>create.log || fail "the second run failed"
check "the setup script has run" contains "it's set up" remote ls /etc
check "the recovery key is saved" test -s "$(json 'it["recovery_key_file"]' <site.json)"
check "the user is an administrator" contains admin onward whoami
onward logout 2>/dev/null
check "another run signs in again" onward cloud create lab
check "there is one server" prints 1 running

env | grep '^AWS_.*KEY' | onward secret put aws 2>/dev/null
check "the pool's credentials work" onward node pool set burst --provider ec2 --credentials-secret aws --max 2 --autoscale \
    --idle-timeout 5s --setup setup.sh -t instance_type=t3.small -t region=eu-west-1 -t endpoint=$AWS_ENDPOINT_URL \
    -t image="$(json 'it["image"]' <site.json)" -t security_groups="$(json 'it["security_group"]' <site.json)"
mkdir app
cp "$sources/running/app.py" app/
echo first >app/version
onward app set shop --archive shop --run 'exec python3 app.py' --route shop.test --node-selector pool=burst 2>/dev/null
check "the app is deployed" onward deploy shop --from app --timeout 15m
address=$(json 'it["server"][8:-5]' <site.json)
check "the app responds on port 80" contains first curl --silent --show-error --fail --header 'Host: shop.test' "http://$address/"
check "the app runs on the pool's machine" contains "it's set up" onward exec shop -- ls /etc
check "the pool has one machine" prints 2 running
onward app stop shop --yes 2>/dev/null
eventually "the pool shrinks" prints 1 running

onward node pool set burst --min 1 --wait 0 2>/dev/null
eventually "the pool grows to its minimum" prints 2 running
check "the site is destroyed" onward cloud destroy lab --yes
check "the login is removed" test ! -e "$XDG_CONFIG_HOME/onward/login.json"
check "no instance is left" prints 0 running
