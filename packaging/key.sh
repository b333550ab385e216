# shellcheck shell=bash
# The signing key of packaging/sign and packaging/repository; sourced after scripts/lib.sh.

# select_key KEY: sets $key to the fingerprint of the one secret key that matches.
select_key() {
  local keys
  mapfile -t keys < <(gpg --batch --with-colons --list-secret-keys -- "$1" |
    grep -A 1 ^sec: | grep ^fpr: | cut -d: -f10)
  [ ${#keys[@]} -eq 1 ] || die "'$1' matches ${#keys[@]} secret keys; use a fingerprint from gpg --list-secret-keys"
  key=${keys[0]}
  GPG_TTY=${GPG_TTY:-$(tty)} || GPG_TTY=/dev/null
  export GPG_TTY # for the passphrase prompt
  signature --armor </dev/null >/dev/null || die "the key $key cannot sign; check its expiry, usage and passphrase"
}

with_key() { gpg --batch --local-user "$key" --digest-algo SHA256 "$@"; }

signature() { with_key --detach-sign "$@"; }
