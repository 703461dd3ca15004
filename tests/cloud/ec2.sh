# shellcheck shell=bash
# Starts moto and emulated machines for its instances, in the caller's network namespace. Exports the account's credentials.
# Requires TEST_DIR, TEST_PYTHON (scripts/install-test-servers) and TEST_SYSTEM (scripts/install-test-debian cloud).

sources=$PWD/tests
# shellcheck source=tests/support/script.sh
source tests/support/script.sh
export AWS_DEFAULT_REGION=eu-west-1 AWS_ENDPOINT_URL=http://10.0.0.1:5000 AWS_EC2_METADATA_DISABLED=true
export AWS_ACCESS_KEY_ID=setup AWS_SECRET_ACCESS_KEY=setup

# aws EXPRESSION: prints a Python expression that may use boto3's clients `ec2` and `iam`.
aws() { "$TEST_PYTHON" -c "import boto3; ec2, iam = map(boto3.client, ['ec2', 'iam']); print($1)"; }

build_disk() {
    cp -a "$TEST_SYSTEM" root
    # As in Debian's images for EC2.
    echo 'system_info: {default_user: {name: admin}}' >root/etc/cloud/cloud.cfg.d/user.cfg
    echo 127.0.0.1 localhost >root/etc/hosts
    echo 'manage_etc_hosts: true' >root/etc/cloud/cloud.cfg.d/hosts.cfg
    rm root/etc/hostname
    : >root/etc/resolv.conf
    mkfs.ext4 -q -d root disk 12G
    rm -rf root
}

start_ec2() {
    ip link set lo up
    ip link add name vpc address 52:54:00:00:01:00 up type bridge
    ip address add 10.0.0.1/8 dev vpc
    ip address add 172.31.0.1/16 dev vpc
    echo 1 >/proc/sys/net/ipv4/ip_forward
    MOTO_AMIS_PATH=$sources/cloud/images.json "$TEST_PYTHON" -m moto.server -H 10.0.0.1 -p 5000 >moto.log 2>&1 &
    build_disk
    eventually "moto is ready" aws "iam.create_user(UserName='onward')"
    local policy='{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "ec2:*", "Resource": "*"}]}'
    aws "iam.put_user_policy(UserName='onward', PolicyName='all', PolicyDocument='$policy')" >/dev/null
    read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY < <(
        aws "'{AccessKeyId} {SecretAccessKey}'.format(**iam.create_access_key(UserName='onward')['AccessKey'])"
    )
    curl --silent --fail --header 'Content-Type: text/plain' --data 0 $AWS_ENDPOINT_URL/moto-api/reset-auth >/dev/null
    TMPDIR=$TEST_DIR "$TEST_PYTHON" "$sources/cloud/hypervisor.py" "$TEST_SYSTEM" >hypervisor.log 2>&1 &
}
