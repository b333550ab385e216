# shellcheck shell=bash disable=SC2034,SC2154  # lib.sh sources this file, sets $root and uses the variables
# The compilers and runtimes that meshd needs. Debian has older ones, except for clang.

clang_version=22
declare -gA tool_versions=([g++]=16 [python3]=$(<"$root/.python-version") [node]=26 [go]=1.27 [javac]=25 [mvn]=3.10)

installed_version() {
  case $1 in
    g++) g++ -dumpfullversion ;;
    go) go env GOVERSION ;;
    *) "$1" --version ;;
  esac 2>/dev/null | grep -oE -m 1 '[0-9]+(\.[0-9]+)*' | head -n 1
}

has_tool() {
  local found
  found=$(installed_version "$1")
  [ -n "$found" ] && printf '%s\n' "${tool_versions[$1]}" "$found" | sort --check=quiet --version-sort
}

# require_tools PROGRAM...: exits if one of them is missing or too old.
require_tools() {
  local tool found
  for tool in "$@"; do
    has_tool "$tool" && continue
    found=$(installed_version "$tool")
    die "needs $tool ${tool_versions[$tool]} or later, but PATH has ${found:-none}; scripts/toolchain installs GCC, Python and Node.js"
  done
}

gcc_folder() { dirname "$(g++ -print-libgcc-file-name)"; }

# with_clang COMMAND FOLDER OPTION...: passes clang to `configure`. It uses the standard library of g++, instead of
# Debian's older one.
with_clang() {
  local library
  library=$(realpath "$(g++ -print-file-name=libstdc++.so)")
  LDFLAGS="${LDFLAGS-} -Wl,-rpath,${library%/*}" "$1" "$2" "clang-$clang_version" \
    "clang++-$clang_version --gcc-install-dir=$(realpath "$(gcc_folder)")" "${@:3}"
}

# conda_prefix FOLDER PACKAGE...: installs the packages from conda-forge, unless the folder has them.
conda_prefix() {
  [ "$(cat "$1.list" 2>/dev/null)" != "${*:2}" ] || return 0
  command -v micromamba >/dev/null || { echo "micromamba is needed to install ${*:2}" >&2 && return 1; }
  rm -rf "$1" "$1.list"
  micromamba create --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}" && echo "${*:2}" >"$1.list"
}
