# Runs commands in a minimal Debian tree, for packaging/release and scripts/fresh. Source it after scripts/lib.sh.
# shellcheck shell=bash

# create_tree FOLDER SUITE: a tree with only git and ca-certificates.
create_tree() {
  local tree=$1 arch
  packages tree
  command -v debootstrap >/dev/null || die "debootstrap is missing; install it and Debian's archive keyring"
  arch=$(uname -m | sed 's/x86_64/amd64/; s/aarch64/arm64/')
  say "creating a Debian tree ($2) in $tree"
  debootstrap --force-check-gpg --arch="$arch" --variant=minbase --include=git,ca-certificates "$2" "$tree" \
    ${MESHD_DEBIAN_MIRROR:+"$MESHD_DEBIAN_MIRROR"} >"$tree.log" 2>&1 || {
    tail -n 20 "$tree.log" >&2
    die "debootstrap failed; see $tree.log"
  }
  rm "$tree.log" && chmod 755 "$tree" && write_apt_sources "$tree" "$2" || exit 1
}

# write_apt_sources FOLDER SUITE: debootstrap leaves out the security updates. In Debian 12, clang is among them.
write_apt_sources() {
  local mirror=${MESHD_DEBIAN_MIRROR:-http://deb.debian.org/debian}
  printf 'deb %s main\n' "$mirror $2" "${mirror%/}-security $2-security" >"$1/etc/apt/sources.list"
}

# The tree uses the host's network, so it needs the same resolver, CAs and apt proxy.
copy_network_settings() {
  local bundle
  [ ! -e /etc/resolv.conf ] || cp --remove-destination /etc/resolv.conf "$1/etc/" || return
  [ ! -e /etc/hosts ] || cp --remove-destination /etc/hosts "$1/etc/" || return
  for bundle in /etc/ssl/certs/ca-certificates.crt /etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem; do
    [ ! -f $bundle ] || cp $bundle "$1/etc/ssl/certs/ca-certificates.crt" || return
  done
  command -v apt-config >/dev/null || return 0
  apt-config dump Acquire::http Acquire::https Acquire::Check-Valid-Until >"$1/etc/apt/apt.conf.d/90host"
}

# The first process of in_tree's namespaces. When it exits, all other processes and the mounts go with it.
enter_tree() {
  local tree=$1 bundle=/etc/ssl/certs/ca-certificates.crt name
  local environment=(HOME=/root LANG=C.UTF-8 "PATH=$2:/usr/sbin:/usr/bin:/sbin:/bin"
    "NODE_EXTRA_CA_CERTS=$bundle" "SSL_CERT_FILE=$bundle" "PIP_CERT=$bundle")
  shift 2
  set -e
  for name in http_proxy https_proxy no_proxy npm_config_registry PIP_INDEX_URL MESHD_DEBIAN_MIRROR; do
    [ -z "${!name-}" ] || environment+=("$name=${!name}")
  done
  mount --bind "$tree" "$tree"
  mount -t proc proc "$tree/proc"
  mount --rbind /sys "$tree/sys"
  mount --rbind /dev "$tree/dev"
  mount -t tmpfs -o mode=755 tmpfs "$tree/run"
  mount -t tmpfs tmpfs "$tree/tmp"
  while [ "$1" = --share ]; do
    mkdir -p "$tree${2%/*}"
    if [ -d "$2" ]; then mkdir -p "$tree$2"; elif [ ! -e "$tree$2" ]; then touch "$tree$2"; fi
    mount --bind "$2" "$tree$2"
    shift 2
  done
  # Container runtimes need / to be the root of the mount namespace, which a chroot is not.
  cd "$tree"
  mkdir -p .host
  pivot_root . .host
  /bin/umount --lazy /.host
  exec /usr/bin/env -i "${environment[@]}" sh -c '"$@"; exit $?' sh "$@"
}

# in_tree FOLDER [--share PATH]... COMMAND...: runs the command as root, with a clean environment and separate PID
# and mount namespaces. A shared file or folder has the same absolute path inside. The tree gets the programs of
# scripts/toolchain, because Debian's are too old, and the host's micromamba.
in_tree() {
  local status tools
  tools=$(scripts/toolchain) && install "$(command -v micromamba)" "$1/usr/bin" && copy_network_settings "$1" || return
  unshare --mount --pid --fork --kill-child bash -c "$(declare -f enter_tree); enter_tree \"\$@\"" bash \
    "$1" "$tools" --share "${tools%/bin}" "${@:2}" </dev/null &
  trap 'kill -KILL $!; wait $!; exit 1' INT TERM HUP
  wait $!
  status=$?
  trap 'exit 1' INT TERM HUP
  return $status
}
