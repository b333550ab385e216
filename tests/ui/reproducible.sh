#!/bin/sh
# usage: reproducible.sh BUILD_SCRIPT GENERATED_FILE
# Bundles the UI again in another folder and compares the result.
set -e
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
"$1" bundle "$folder"
cmp "$folder/ui_files.cc" "$2"
