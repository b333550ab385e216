# Habits that all scripts share; sourced, not run. A script starts like this:
#
#   #!/usr/bin/env bash
#   #: usage: scripts/NAME [OPTION...]      lines after "#:" are what --help prints
#   . "$(dirname "$0")/lib.sh"
#   help_if_asked "$@"
#   packages build test || exit 1           installs what is missing
#   ...
#   finish "3 passed, 0 failed" 0           last line and exit status
set -u -o pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
case $0 in /*) script_path=$0 ;; *) script_path=$PWD/$0 ;; esac
jobs=$(nproc)
cd "$root" || exit 1

# Each checkout has its own cache entries, because precompiled headers and unity sources contain its path. Its targets share a
# precompiled header, since they differ only in an include path. CCACHE_DEPEND saves a run of the preprocessor.
export CCACHE_NAMESPACE=$root CCACHE_DEPEND=1 CCACHE_NOHASHDIR=1 CCACHE_SLOPPINESS=pch_defines,time_macros CCACHE_IGNOREOPTIONS='-I*'

# What meson.build does not say to the sanitizers: where a finding came from, and two more checks.
export UBSAN_OPTIONS=print_stacktrace=1 ASAN_OPTIONS=detect_stack_use_after_return=1:strict_string_checks=1

say() { printf '== %s\n' "$*"; }

die() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  exit 1
}

help_if_asked() {
  local word
  for word in "$@"; do
    case $word in
      -h | --help)
        sed -n 's/^#: \{0,1\}//p' "$script_path"
        exit 0
        ;;
    esac
  done
}

# wrong_usage MESSAGE: what is wrong, then the usage; exit status 2.
wrong_usage() {
  printf '%s: %s\n' "$(basename "$0")" "$*" >&2
  sed -n 's/^#: \{0,1\}//p' "$script_path" >&2
  exit 2
}

# is_count WORD: a whole number without sign.
is_count() { [[ $1 =~ ^[0-9]+$ ]]; }

finish() {
  printf '%s\n' "$1"
  exit "$2"
}

# shellcheck source=scripts/host.sh
. "$root/scripts/host.sh"
# shellcheck source=scripts/toolchain.sh
. "$root/scripts/toolchain.sh"
# shellcheck source=scripts/lock.sh
. "$root/scripts/lock.sh"

mirror() { apt-get indextargets --format "\$(REPO_URI)" "Label: $1" | sed -n 1p; }

# private_apt FOLDER SUITE ARCH: downloads signed package lists into FOLDER, which leaves the host's apt alone.
# Sets the array `apt` to the options that select them.
private_apt() {
  local key='[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]' main security
  main=$(mirror Debian) security=$(mirror Debian-Security)
  [ -n "$main" ] || die "apt has no Debian mirror; run apt-get update"
  mkdir -p "$1/lists/partial" || return 1
  echo "deb $key $main $2 main" >"$1/sources.list"
  [ -z "$security" ] || echo "deb $key $security $2-security main" >>"$1/sources.list"
  apt=(-o "Dir::Etc::SourceList=$1/sources.list" -o Dir::Etc::SourceParts=- -o "Dir::Cache=$1" -o "Dir::State::Lists=$1/lists"
    -o Dir::State::status=/dev/null -o "APT::Architecture=$3" -o "APT::Architectures=$3" -o Acquire::Languages=none)
  apt-get "${apt[@]}" --error-on=any update
}

# unpack_packages FOLDER SUITE PACKAGE...: unpacks the packages and their dependencies, with a merged /usr.
unpack_packages() {
  local download=$1.download folder package
  mkdir -p "$download/archives/partial" "$download"/tree/usr/{bin,sbin,lib,lib64} &&
    private_apt "$download" "$2" "$host_arch" &&
    apt-get "${apt[@]}" install --yes --download-only --no-install-recommends "${@:3}" || return 1
  for folder in bin sbin lib lib64; do ln -sfn "usr/$folder" "$download/tree/$folder"; done
  for package in "$download"/archives/*.deb; do
    dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$download/tree" || return 1
  done
  mv "$download/tree" "$1" && rm -rf "$download"
}

project_version() { sed -n "s/^  version: '\(.*\)',/\1/p" "$root/meson.build"; }

meson_options=()  # from the command line

# build_option WORD: accepts the options that scripts/demo and scripts/test share.
build_option() {
  case $1 in
    --offline) offline=true ;;
    -D?*=*) meson_options+=("$1") ;;
    *) return 1 ;;
  esac
}

# choose_ui FOLDER: builds the web UI if that is possible, unless the command line decides.
choose_ui() {
  local why=
  [[ " ${meson_options[*]}" != *" -Dui="* ]] || return 0
  if ! command -v npm >/dev/null || ! has_tool node; then
    why="it needs npm and Node.js ${tool_versions[node]}"
  elif $offline && ! cmp -s agent/ui/package-lock.json "$1/agent/ui/bundle/node_modules/.installed"; then
    why="--offline is set"
  fi
  [ -z "$why" ] || say "building without the web UI, because $why"
  meson_options+=("-Dui=$([ -z "$why" ] && echo enabled || echo disabled)")
}

# configure FOLDER C-COMPILER C++-COMPILER OPTION...: a meson build folder, with ccache and mold where present. It is configured
# again if the compiler or the options change, or the optional packages that meson looks for.
configure() {
  local folder=$1 cc=$2 cxx=$3 cache= again=() lacking settings compilers
  shift 3
  set -- "$@" "${meson_options[@]}"
  require_tools g++ python3
  settings="$* $(missing_packages unit)"
  compilers="$cxx $(installed_version g++)"
  [ "$(cat "$folder/compilers" 2>/dev/null)" = "$compilers" ] || rm -rf "$folder/meson-private" "$folder/build.ninja"
  if [ -f "$folder/build.ninja" ]; then
    [ "$(cat "$folder/settings" 2>/dev/null)" != "$settings" ] || return 0
    again=(--reconfigure)
  fi
  if lacking=$(unmet has:meson has:ninja "has:${cxx%% *}"); then die "the build needs $lacking; see [build] in scripts/packages"; fi
  command -v ccache >/dev/null && cache='ccache '
  command -v mold >/dev/null && export CC_LD=mold CXX_LD=mold
  mkdir -p build
  # The dynamic linker may know only the distribution's older libstdc++ and sanitizers.
  LDFLAGS="${LDFLAGS-} -Wl,--disable-new-dtags,-rpath,$(folder_of_gcc libstdc++.so)" CC="$cache$cc" CXX="$cache$cxx" \
    meson setup "${again[@]}" "$folder" -Dui=enabled -Dwerror=true -Dbuildtype=debug -Doptimization=g -Ddcheck=true \
    -Db_sanitize=address,undefined -Ddebug=false "$@" >"$folder.setup.log" 2>&1 || {
    tail -n 30 "$folder.setup.log" >&2
    return 1
  }
  printf '%s' "$settings" >"$folder/settings"
  printf '%s' "$compilers" >"$folder/compilers"
}

# release FOLDER OPTION...: the same for optimised programs, without the unit tests, which need packages of their own. At -O3
# GCC takes parts of variants for uninitialised.
release() {
  local folder=$1
  shift
  configure "$folder" gcc g++ -Dbuildtype=release -Doptimization=2 -Db_sanitize=none -Ddcheck=false -Dwerror=false -Dunit_tests=false \
    -Dcpp_args="-Wno-maybe-uninitialized -Wno-array-bounds" "$@"
}

# quick FOLDER OPTION...: the same for the build that compiles fastest.
quick() {
  configure_clang "$1" -Dquick=true -Doptimization=0 -Db_sanitize=none -Db_staticpic=false \
    -Dc_args= -Dcpp_args= "${@:2}"
}

# Reads ninja's output. If $progress is set, updates one line on a terminal, or prints a line for every 5% to a pipe.
show_progress() {
  local line percent shown=-1 start=$SECONDS step=5 ending='\n'
  [ -t 1 ] && step=1 ending='\r'
  while IFS= read -r line; do
    [[ -n ${progress-} && $line =~ ^\[([0-9]+)/([1-9][0-9]*)\] ]] || continue
    percent=$((100 * BASH_REMATCH[1] / BASH_REMATCH[2]))
    [ $((percent / step)) -ne "$shown" ] || continue
    shown=$((percent / step))
    printf '   %3d%% (%d of %d steps, %d s)%b' "$percent" "${BASH_REMATCH[@]:1}" $((SECONDS - start)) "$ending"
  done
  if [ -t 1 ] && [ "$shown" -ge 0 ]; then echo; fi
}

# build FOLDER [TARGET...]: quiet unless it fails; then the first errors. The whole log is FOLDER.build.log.
# `progress=1 build ...` also shows progress.
build() { (lock_machine build && run_ninja "$@"); }

run_ninja() {
  local folder=$1
  shift
  # Huge pages save the compiler most of its page faults.
  GLIBC_TUNABLES=glibc.malloc.hugetlb=1 NINJA_STATUS='[%f/%t] ' ninja -k 0 -j "$jobs" -C "$folder" "$@" 2>&1 |
    tee "$folder.build.log" | show_progress && return 0
  grep -m 20 -A 6 -E 'error:|FAILED:|undefined reference' "$folder.build.log" >&2 || tail -n 30 "$folder.build.log" >&2
  return 1
}

# The released versions, oldest first, and their commits.
releases=(0.1.0 0.2.0 0.3.0 0.4.0)
declare -gA release_commits=(
  [0.1.0]=3111cf2a7fa22c7c59c247f8af7e9e5151782be5
  [0.2.0]=ad0b0ea160abb214cee75bb3f17d6c4623e01d45
  [0.3.0]=b73bed5938e8e67a37a4c28959e17c807fa26381
  [0.4.0]=b9b1440de46a21feb937d611cb4ea86bab8eda13
)

debian_first=/usr/bin:$PATH  # the releases were written for Debian's compilers and Python

# build_commit FOLDER REF TARGET...: builds programs of another commit in FOLDER, with its own scripts and without
# the web UI. Prints their build folder.
build_commit() {
  local tree=$1 ref=$2 commit options= path=$PATH
  shift 2
  packages previous >&2
  commit=$(git rev-parse --verify --quiet "$ref^{commit}") || die "$ref is not in this repository; fetch its full history"
  if [ "$(cat "$tree/commit" 2>/dev/null)" != "$commit" ]; then
    rm -rf "$tree" && mkdir -p "$tree/source"
    git archive "$commit" | tar -x -C "$tree/source" || die "cannot unpack $ref"
    printf '%s' "$commit" >"$tree/commit"
  fi
  if grep -q "^option('ui'" "$tree/source/meson_options.txt"; then options=-Dui=disabled; fi
  [ -f "$tree/source/scripts/toolchain.sh" ] || path=$debian_first
  # Older commits would download whatever Debian has today.
  (lock_machine build; MBEDTLS_SOURCE=${MBEDTLS_SOURCE:-$(net/mbedtls/download.py)} PATH=$path bash -c '. "$0" && release build/release $1 && build build/release "${@:2}"' "$tree/source/scripts/lib.sh" "$options" "$@") >&2 ||
    die "$ref does not build"
  echo "$tree/source/build/release"
}

# build_release VERSION TARGET...: the same for one of the releases.
build_release() { build_commit "build/releases/$1" "${release_commits[$1]}" "${@:2}"; }

# package_release VERSION: builds a release's packages for this architecture, with its own scripts. Prints their folder.
package_release() {
  local tree=$root/build/releases/$1-packages
  if [ ! -f "$tree/build/dist/SHA256SUMS" ]; then
    [ -d "$tree" ] || git clone --quiet --no-checkout --no-hardlinks "$root" "$tree" || die "cannot copy the repository"
    git -C "$tree" checkout --quiet --detach "${release_commits[$1]}" || die "$1 is not in this repository; fetch its full history"
    (lock_machine build && MBEDTLS_SOURCE=pinned PATH=$debian_first "$tree/packaging/release" --no-profile --arch "$host_arch") >&2 ||
      die "the packages of $1 do not build"
  fi
  echo "$tree/build/dist"
}

# unpack_kernel FOLDER SUITE ARCH [PACKAGE...]: unpacks Debian's cloud kernel and the packages into that absolute path.
unpack_kernel() (
  download=$1.download
  rm -rf "$download"
  private_apt "$download" "$2" "$3" && cd "$download" &&
    image=$(apt-cache "${apt[@]}" depends "linux-image-cloud-$3" | grep -o 'linux-image-[0-9].*') &&
    apt-get "${apt[@]}" download "$image" "${@:4}" || exit 1
  for package in ./*.deb; do dpkg-deb -x "$package" tree || exit 1; done
  mv tree "$1" && rm -rf "$download"
)
