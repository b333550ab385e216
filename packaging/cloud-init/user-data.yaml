#cloud-config
# Installs the agent on first boot, joins a mesh and registers a service.
# Replace PACKAGE_URL, PACKAGE_VERSION and JOIN_TOKEN. User data is often readable by every local process,
# so restrict the token:
#   meshctl token join --services web --uses 20 --life 1h
package_update: true
packages: [ca-certificates]

write_files:
  - path: /run/meshd-join-token
    permissions: "0600"
    content: JOIN_TOKEN
  - path: /etc/meshd/conf.d/web.yaml
    permissions: "0644"
    content: |
      services:
        - {name: web, port: 8080}

runcmd:
  - |
    set -e
    staging=$(mktemp -d)
    trap 'rm -rf "$staging" /run/meshd-join-token' EXIT
    if [ -e /etc/debian_version ]; then
      suffix="_PACKAGE_VERSION_$(dpkg --print-architecture).deb"
      add() { DEBIAN_FRONTEND=noninteractive apt-get install --yes -o DPkg::Lock::Timeout=120 "$@"; }
    else
      suffix="-PACKAGE_VERSION.$(uname -m).rpm"
      add() { dnf install --assumeyes "$@"; }
    fi
    # Not in `packages`, because curl conflicts with the curl-minimal of some images.
    command -v curl >/dev/null || add curl
    for package in meshctl meshd; do
      curl -fsSL --retry 5 -o "$staging/$package$suffix" "PACKAGE_URL/$package$suffix"
    done
    add "$staging"/*
    meshctl join --token-file /run/meshd-join-token --timeout 5m
    meshctl dns enable --yes
