# Installs gems. The arguments go to `bundle install`. shell::one_line joins the lines.

bundle config set --local path vendor/bundle >/dev/null
bundle install --jobs 4 --retry 1 "$@" || {
    status=$?
    bundle config unset --local path >/dev/null
    bundle check >/dev/null 2>&1 || exit $status
    echo 'Warning: cannot install the gems; using those that are installed on the node'
    mkdir -p vendor/bundle
    touch vendor/bundle/.onward-no-cache
}
rm -rf vendor/bundle/ruby/*/cache
