# Builds a Rust project. The arguments go to cargo. shell::one_line joins the lines.

export CARGO_HOME="${CARGO_HOME:-$CACHE_DIR/cargo}" CARGO_TARGET_DIR="$CACHE_DIR/target"
mkdir -p "$CARGO_TARGET_DIR/release" target/release
# An overlapping build must not replace the programs before they are copied.
exec 9>"$CACHE_DIR/target.lock"
if command -v flock >/dev/null; then
    flock 9
fi
# Cargo compares modification times, and a new commit's files may be older than the last build.
find . -path ./vendor -prune -o -type f -name '*.rs' -exec touch {} +
find "$CARGO_TARGET_DIR/release" -maxdepth 1 -type f -perm -100 -delete
cargo build --release "$@" 9>&-
find "$CARGO_TARGET_DIR/release" -maxdepth 1 -type f -perm -100 -exec cp -t target/release {} +
