# shellcheck shell=bash
# Keeps builds away from tests and benchmarks, in all checkouts on this machine. Daemons have real deadlines, and a
# lower priority does not restrain a compiler in another session.

# lock_machine build|test: waits for the lock, and holds it until this shell or subshell exits. Tests share it.
# MESH_LOCK names another lock file, or is "none". Child processes run under their parent's lock.
lock_machine() {
  local file=${MESH_LOCK:-/run/lock/meshd-scripts.lock} mode=--shared descriptor
  [ "$file" != none ] && command -v flock >/dev/null || return 0
  [ "$1" = test ] || mode=--exclusive
  [ -e "$file" ] || (umask 022 && set -o noclobber && : >"$file") 2>/dev/null
  [[ -f $file && -r $file ]] || return 0  # only root can create it on some distributions
  exec {descriptor}<"$file"
  if ! flock --nonblock $mode "$descriptor"; then
    say "waiting for another build or test run, which holds $file; MESH_LOCK=none skips this" >&2
    flock $mode "$descriptor" || exit 1
  fi
  export MESH_LOCK=none
}
