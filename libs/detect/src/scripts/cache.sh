# The dependency cache. An entry is $CACHE_DIR/installs/TOOL/KEY, and appears and disappears only by a rename.
# Entries are copied, not hard-linked: builds edit installed files in place, which would also change the cache
# and the trees of earlier releases.

onward_installs=${CACHE_DIR:+$CACHE_DIR/installs}

# Package managers fail if they cannot write to their caches, so give them another directory.
onward_free=$(mkdir -p "$onward_installs" 2>/dev/null && [ -w "$onward_installs" ] &&
    df -Pk "$onward_installs" | { read -r _; read -r _ _ _ free _; echo "$free"; })
if ! [ "${onward_free:-0}" -ge 262144 ] 2>/dev/null; then
    echo 'Warning: the build cache is full or not writable; using a temporary directory'
    onward_free=
    onward_scratch=$(mktemp -d) || exit
    trap 'rm -rf "$onward_scratch"' EXIT
    export CACHE_DIR="$onward_scratch" XDG_CACHE_HOME="$onward_scratch" npm_config_cache="$onward_scratch/npm"
fi

# Arguments: runtime key, command, inputs. Prints nothing if an input is unreadable.
onward_hash() (
    runtime=$1 command=$2
    shift 2
    sums=$(sha256sum -- "$@" 2>/dev/null) || exit
    printf '%s\0' "$runtime" "$command" "$sums" "$(uname -m)" | sha256sum | cut -c 1-32
)

# Arguments: tool, command.
onward_run() {
    printf 'Running %s\n' "$1"
    /bin/sh -c "$2" || exit
}

# Arguments: source directory, target directory, path.
onward_copy() {
    [ -e "$1/$3" ] || return 0
    mkdir -p "$(dirname "$2/$3")" && rm -rf "${2:?}/$3" && cp -a "$1/$3" "$2/$3"
}

# Arguments: entry, outputs.
onward_restore() (
    entry=$1
    shift
    id=$(cat "$entry/id") || exit
    touch -c "$entry"
    copied=yes
    for output; do
        onward_copy "$entry/files" . "$output" || copied=
    done
    # Another build may have evicted the entry during the copy.
    [ -n "$copied" ] && [ "$(cat "$entry/id")" = "$id" ] && exit
    rm -rf -- "$@"
    exit 1
)

# Arguments: entry.
onward_evict() (
    trash=$(mktemp -d "${1%/*}/.tmp.XXXXXX") || exit
    mv "$1" "$trash/"
    chmod -R u+w "$trash"
    rm -rf "$trash"
)

# Arguments: entry, outputs.
onward_store() (
    entry=$1 directory=${1%/*}
    shift
    # An install that fell back to the node's packages leaves this marker, so that the next build tries again.
    for output; do
        [ ! -e "$output/.onward-no-cache" ] || exit 0
    done
    mkdir -p "$directory" || exit
    # Killed builds leave temporary directories behind.
    find "$directory" -mindepth 1 -maxdepth 1 -name '.tmp.*' -mmin +60 -exec rm -rf {} +
    new=$(mktemp -d "$directory/.tmp.XXXXXX") || exit
    trap 'rm -rf "$new"' EXIT
    for output; do
        onward_copy . "$new/files" "$output" || exit
    done
    echo "$new" >"$new/id" || exit
    # The rename fails if an overlapping build has stored the same entry.
    mv -T "$new" "$entry" || [ -d "$entry" ] || exit
    ls -t "$directory" | tail -n +3 | while read -r old; do
        onward_evict "$directory/$old"
    done
)

# Arguments: tool, its directory in the cache, key, command, outputs.
onward_cached() {
    onward_tool=$1 onward_entry=$onward_installs/$2/$3 onward_key=$3 onward_command=$4
    shift 4
    if [ -n "$onward_key" ] && [ -d "$onward_entry" ]; then
        if onward_restore "$onward_entry" "$@" 2>/dev/null; then
            printf 'Restored the dependencies from the cache (%s)\n' "$onward_tool"
            return
        fi
        onward_evict "$onward_entry" 2>/dev/null
    fi
    onward_run "$onward_tool" "$onward_command"
    if [ -n "$onward_key" ] && [ -n "$onward_free" ]; then
        onward_store "$onward_entry" "$@" 2>/dev/null ||
            echo 'Warning: cannot store the dependencies in the build cache; the next build installs them again'
    fi
}

