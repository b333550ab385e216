# shellcheck shell=bash disable=SC2154  # lib.sh, which sources this file, sets $root
# What this host has: installs packages where it can, and tests for packages and privileges.

host_arch=$(dpkg --print-architecture 2>/dev/null)
offline=false

# section_lines SECTION [ARCH]: "NAME[|NAME...] [PROBE]" for each package of scripts/packages.
section_lines() {
  sed -n "/^\[$1\]/,/^\[/{/^\[/d;s/#.*//;s/@${2:-${host_arch:-none}}//;/@/d;/[^[:space:]]/p}" "$root/scripts/packages"
}

packages_of() { section_lines "$@" | cut -d ' ' -f 1; }

# has_probe PROBE: see scripts/packages. Libraries have none, because meson checks them.
has_probe() {
  case $1 in
    '') true ;;
    python:*) /usr/bin/python3 -c "import ${1#python:}" 2>/dev/null ;;
    /*) [ -e "$1" ] ;;
    *) PATH=$PATH:/usr/sbin:/sbin command -v "$1" >/dev/null ;;
  esac
}

missing_packages() {
  local section names probe installed
  installed=$(dpkg-query -W -f ' ${db:Status-Status}:${Package} ' 2>/dev/null)
  for section in "$@"; do section_lines "$section"; done | while read -r names probe; do
    if [ -n "$installed" ]; then
      [[ $installed =~ \ installed:(${names//+/[+]})\  ]] || echo "$names"
    else
      has_probe "$probe" || echo "$names"
    fi
  done | sort -u
}

# available_packages NAME[|NAME...]...: of each argument, the first name that apt can install, if any.
available_packages() {
  local names name offered
  offered=$(tr '|' ' ' <<<"$*" | LC_ALL=C xargs apt-cache policy 2>/dev/null |
    awk '/^[^ ]/ { name = $1 } $1 == "Candidate:" && $2 != "(none)" { printf " %s", name }')
  for names in "$@"; do
    for name in ${names//|/ }; do
      [[ $offered != *" $name:"* ]] || { echo "$name" && break; }
    done
  done
}

# Never removes a package, such as the host's mail server.
apt_install() {
  local missing
  mapfile -t missing < <(missing_packages "$@")
  available_packages "${missing[@]}" | DEBIAN_FRONTEND=noninteractive xargs -r \
    apt-get install -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300
}

# A subshell, so that its traps end with it.
install_sections() (
  policy=/usr/sbin/policy-rc.d
  # Debian starts a service when it is installed, unless this program exits with 101.
  if [ ! -e $policy ]; then
    trap 'rm -f $policy' EXIT
    trap 'exit 1' INT TERM HUP
    printf '#!/bin/sh\nexit 101\n' >$policy && chmod 755 $policy
  fi
  apt-get update
  apt_install "$@" || for section in "$@"; do apt_install "$section"; done
)

# packages SECTION...: installs what is missing. If it cannot, it says why and fails.
packages() {
  local missing why
  missing=$(missing_packages "$@" | xargs)
  [ -n "$missing" ] || return 0
  if $offline; then
    why="--offline is set"
  elif ! command -v apt-get >/dev/null; then
    why="this host has no apt-get (these are Debian's names)"
  elif [ "$(id -u)" -ne 0 ]; then
    why="apt-get needs root"
  else
    say "installing packages: $missing"
    mkdir -p build
    install_sections "$@" >build/packages.log 2>&1
    missing=$(missing_packages "$@" | xargs)
    [ -n "$missing" ] || return 0
    why="apt-get lacks them or failed (see build/packages.log)"
  fi
  say "not installed, because $why: $missing"
  return 1
}

has_node_packages() { cmp -s tests/e2e/node/package-lock.json build/node/node_modules/.installed; }

# node_packages: installs tests/e2e/node/package-lock.json into build/node. Fails like `packages`.
node_packages() {
  has_node_packages && return 0
  ! $offline || return 1
  if ! command -v npm >/dev/null || ! has_tool node; then
    say "the tests' npm packages are not installed, because they need npm and Node.js ${tool_versions[node]}"
    return 1
  fi
  say "installing the tests' npm packages"
  mkdir -p build/node && cp tests/e2e/node/package.json tests/e2e/node/package-lock.json build/node &&
    npm ci --prefix build/node --ignore-scripts --no-audit --no-fund >build/node.log 2>&1 &&
    cp build/node/package-lock.json build/node/node_modules/.installed && return 0
  say "not installed, because npm failed (see build/node.log)"
  return 1
}

venv=$root/build/venv

# What the virtual environment was made for. Its programs contain its path.
venv_stamp() { (cd "$root" && pwd -P && cat .python-version tests/requirements.txt); }

has_python_packages() { [ -x "$venv/bin/python3" ] && [ "$(venv_stamp)" = "$(cat "$venv/.installed" 2>/dev/null)" ]; }

# python_packages: installs tests/requirements.txt into the virtual environment $venv. Fails like `packages`, and then
# leaves an environment for the tests that need only the standard library.
python_packages() {
  has_python_packages && return 0
  require_tools python3
  mkdir -p build && (flock 9 && { has_python_packages || create_venv; }) 9>"$venv.lock"
}

create_venv() {
  local python why="--offline is set"
  umask 022  # tests run it as other users
  # A version manager's shim starts slowly, and its links may be in a private home.
  python=$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))')
  if $offline; then
    "$python" -m venv --clear --without-pip "$venv"
  else
    say "installing the tests' Python packages"
    {
      "$python" -m venv --clear "$venv" &&
        "$venv/bin/python3" -I -m pip install --no-user --no-deps --only-binary :all: --requirement tests/requirements.txt &&
        "$venv/bin/python3" -I -m pip check
    } >"$venv.log" 2>&1 && venv_stamp >"$venv/.installed" && return 0
    why="venv or pip failed (see build/venv.log)"
  fi
  say "not installed, because $why: tests/requirements.txt"
  return 1
}

# unmet REQUIREMENT...: prints the first requirement that this host lacks, and fails if it has all of them.
#   root, namespaces, bpf   these privileges; root in a container may have none
#   npm, pip                what node_packages and python_packages install
#   tool:PROGRAM            a compiler or runtime in the version that scripts/toolchain.sh requires
#   [SECTION]               the packages in that section of scripts/packages
#   has:PROBE               one program or module of Debian's Python, as written there
#   lacks:TEXT              something that meson did not find
unmet() {
  local need lacking
  for need in "$@"; do
    lacking=
    case $need in
      root)
        if [ "$(id -u)" -ne 0 ]; then
          lacking=root
        elif ! chroot --userspec=65534:65534 / true 2>/dev/null; then
          lacking="root's capabilities"
        fi
        ;;
      namespaces)
        unshare --net --mount ip link add type veth 2>/dev/null || lacking="network namespaces and veth devices"
        ;;
      bpf) unshare --mount mount -t bpf bpf /sys/fs/bpf 2>/dev/null || lacking="permission to use BPF" ;;
      npm) has_node_packages || lacking="npm packages, which scripts/test installs" ;;
      pip) has_python_packages || lacking="Python packages, which scripts/test installs" ;;
      tool:*) has_tool "${need#tool:}" || lacking="${need#tool:} ${tool_versions[${need#tool:}]}" ;;
      \[*\]) lacking=$(missing_packages "${need:1:-1}" | xargs -r echo the packages) ;;
      has:*) has_probe "${need#has:}" || lacking=${need#has:} ;;
      lacks:*) lacking=${need#lacks:} ;;
      *) die "unknown requirement $need" ;;
    esac
    [ -z "$lacking" ] || { echo "$lacking" && return 0; }
  done
  return 1
}
