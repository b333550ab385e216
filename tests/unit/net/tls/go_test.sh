#!/usr/bin/env bash
# go_test.sh UNIT_NET_TLS: builds the Go peer and runs the test cases that need it.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
GOCACHE=${GOCACHE:-$(dirname "$(realpath "$1")")/go-cache} go build -o "$work/echo_peer" "$(dirname "$0")/echo_peer.go"
PATH=$work:$PATH "$1" --no-skip --test-case='Go *'
