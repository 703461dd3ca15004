# shellcheck shell=sh disable=SC2154 # install.rs assigns the variables
# Sets up the first server of a site, without starting it. The arguments are for `onward init`, whose output this prints.

if ! /usr/bin/onward --version >&2; then
    echo "the executable does not run on this image; choose another with --executable" >&2
    exit 1
fi
run_setup
install_service onward
/usr/bin/onward init --output json "$@" </dev/null
