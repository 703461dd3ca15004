# Functions for installing Python packages. shell::one_line joins the lines.

python=$(python3 -c 'import sys; print(getattr(sys, "_base_executable", sys.executable))')

# Runs uv, Poetry or Pipenv. A missing tool is installed into the cache, apart from the app's packages.
with_tool() {
    tool=$1
    shift
    if command -v "$tool" >/dev/null && "$tool" --version >/dev/null 2>&1; then
        set -- "$tool" "$@"
    else
        home="$CACHE_DIR/tools/$tool-$({ echo "$python"; "$python" -V; } | cksum | cut -d ' ' -f 1)"
        if [ ! -d "$home" ]; then
            echo "Installing $tool"
            mkdir -p "$CACHE_DIR/tools" && new=$(mktemp -d "$home.XXXXXX") || return
            "$python" -m venv "$new" && "$new/bin/python" -m pip install --quiet "$tool" && mv -T "$new" "$home" ||
                { rm -rf "$new"; [ -d "$home" ]; } || return
        fi
        set -- "$home/bin/python" -m "$tool" "$@"
    fi
    VIRTUAL_ENV="$PWD/.venv" PIPENV_VERBOSITY=-1 POETRY_KEYRING_ENABLED=false "$@"
}

# By default, uv downloads another Python, and links files from its cache.
with_uv() {
    UV_PYTHON="$python" UV_PYTHON_DOWNLOADS=never UV_LINK_MODE=copy UV_PROJECT_ENVIRONMENT=.venv with_tool uv "$@"
}

# Arguments: a requirements file or an empty string, and package names. Checking versions requires the file and pip.
use_system_packages() {
    file=$1
    shift
    [ $# -gt 0 ] || return
    "$python" -c 'import sys, importlib.metadata as m; [m.version(n) for n in sys.argv[1:]]' "$@" 2>/dev/null || return
    rm -rf .venv
    "$python" -m venv --without-pip --system-site-packages .venv || return
    if [ -n "$file" ] && .venv/bin/python -m pip --version >/dev/null 2>&1; then
        .venv/bin/python -m pip install --no-index -r "$file" >/dev/null 2>&1 || return
    fi
    touch .venv/.onward-no-cache
    echo 'Warning: cannot install the Python packages; using those that are installed on the node'
}
