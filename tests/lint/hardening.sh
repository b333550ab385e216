#!/usr/bin/env bash
# Configures a release build and checks that every program is compiled and linked with the hardening flags.
# The arguments are meson options.
# shellcheck source=scripts/lib.sh
. "$(dirname "$0")/../../scripts/lib.sh"

scratch=$(mktemp -d) || exit 1
trap 'rm -rf "$scratch"' EXIT
release "$scratch/build" "$@" && ninja -C "$scratch/build" -t commands installed >"$scratch/commands" || exit 1

# expect_flag PATTERN FLAG: some commands match the pattern, and all of them have the flag.
expect_flag() {
  grep -E -- "$1" "$scratch/commands" >"$scratch/matching" || die "no command matches $1"
  ! grep -vF -m 1 -- "$2" "$scratch/matching" || die "the command above lacks $2"
}

for flag in -D_FORTIFY_SOURCE=3 -fstack-protector-strong -fstack-clash-protection -g1; do
  expect_flag '(gcc|g\+\+) .* -c ' "$flag"
done
for flag in -D_GLIBCXX_ASSERTIONS -ftrivial-auto-var-init=zero; do
  expect_flag 'g\+\+ .* -c ' "$flag"
done
expect_flag 'g\+\+ +-o ' -z,relro,-z,now
