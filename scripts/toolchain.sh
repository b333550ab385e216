# shellcheck shell=bash disable=SC2034,SC2154  # lib.sh sources this file, sets $root and uses the variables
# The compilers and runtimes that meshd needs. Debian has older ones, except for clang.

clang_version=22
cross_gcc_version=15  # the newest cross compiler that conda-forge has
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
    die "needs $tool ${tool_versions[$tool]} or later, but PATH has ${found:-none}; see Toolchain in CONTRIBUTING.md"
  done
}

# folder_of_gcc FILE: the folder in which g++ finds one of its libraries.
folder_of_gcc() { dirname "$(realpath "$(g++ "-print-file-name=$1")")"; }

# configure_clang FOLDER OPTION...: `configure` for clang, with the standard library of g++ instead of Debian's older one.
configure_clang() {
  configure "$1" "clang-$clang_version" "clang++-$clang_version --gcc-install-dir=$(folder_of_gcc libgcc.a)" "${@:2}"
}

# conda_prefix FOLDER PACKAGE...: installs the packages from conda-forge, unless the folder has them.
conda_prefix() {
  [ "$(cat "$1.list" 2>/dev/null)" != "${*:2}" ] || return 0
  command -v micromamba >/dev/null || { echo "micromamba is needed to install ${*:2}" >&2 && return 1; }
  rm -rf "$1" "$1.list"
  micromamba create --yes --prefix "$1" --override-channels --channel conda-forge "${@:2}" && echo "${*:2}" >"$1.list"
}

# conda_gcc FOLDER CPU VERSION PREFIX OPTION...: installs a GCC for that CPU, and writes the programs PREFIXgcc and
# PREFIXg++, which run it with the options. These must select Debian's C library, for which its other libraries were built.
conda_gcc() {
  local name
  conda_prefix "$1" "gxx_impl_linux-${2#x86_}=$3" || return
  sed -i 's/%{!static:-rpath [^}]*}//' "$1"/lib/gcc/*/*/specs || return  # or every program would search that folder
  for name in gcc g++; do
    printf '#!/bin/sh\nexec %s"$@"\n' "$(printf '%q ' "$1/bin/$2-conda-linux-gnu-$name" "${@:5}")" >"$4$name.new" &&
      chmod 755 "$4$name.new" && touch -r "$1.list" "$4$name.new" && mv "$4$name.new" "$4$name" || return
  done
}
