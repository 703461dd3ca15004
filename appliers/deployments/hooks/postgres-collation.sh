# shellcheck shell=sh
# Rebuilds the indexes whose collation library has changed.
