#cloud-config
# Installs the agent on first boot, joins a mesh and registers a service.
# Replace PACKAGE_VERSION, JOIN_TOKEN, and the placeholders of one package source:
# - For a signed repository, REPOSITORY_URL and REPOSITORY_KEY. The key is the output of: base64 -w0 meshd-key.asc
# - For package files on a web server, PACKAGE_URL. Their signatures are not checked.
# User data is often readable by every local process, so restrict the token:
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
        - name: web
          port: 8080
          check: {tcp: "127.0.0.1:8080"}

runcmd:
  - |
    set -e
    staging=$(mktemp -d)
    trap 'rm -rf "$staging" /run/meshd-join-token' EXIT
    repository="REPOSITORY_URL"
    write_key() { mkdir -p "${1%/*}" && echo "REPOSITORY_KEY" | base64 -d >"$1"; }
    if [ -e /etc/debian_version ]; then
      suffix="_PACKAGE_VERSION_$(dpkg --print-architecture).deb"
      add() { DEBIAN_FRONTEND=noninteractive apt-get install --yes -o DPkg::Lock::Timeout=120 "$@"; }
      add_from_repository() {
        write_key /etc/apt/keyrings/meshd.asc
        printf '%s\n' "Types: deb" "URIs: ${repository%/}/apt" "Suites: stable" "Components: main" \
          "Signed-By: /etc/apt/keyrings/meshd.asc" >/etc/apt/sources.list.d/meshd.sources
        apt-get update
        add meshctl=PACKAGE_VERSION meshd=PACKAGE_VERSION
      }
    else
      suffix="-PACKAGE_VERSION.$(uname -m).rpm"
      add() { dnf install --assumeyes "$@"; }
      add_from_repository() {
        write_key /etc/pki/rpm-gpg/meshd.asc
        printf '%s\n' "[meshd]" "name=meshd" "baseurl=${repository%/}/rpm" "gpgcheck=1" "repo_gpgcheck=1" \
          "gpgkey=file:///etc/pki/rpm-gpg/meshd.asc" >/etc/yum.repos.d/meshd.repo
        add meshctl-PACKAGE_VERSION meshd-PACKAGE_VERSION
      }
    fi
    add_from_files() {
      # Not in `packages`, because curl conflicts with the curl-minimal of some images.
      command -v curl >/dev/null || add curl
      for package in meshctl meshd; do
        curl -fsSL --retry 5 -o "$staging/$package$suffix" "PACKAGE_URL/$package$suffix"
      done
      add "$staging"/*
    }
    case $repository in
      *://*) add_from_repository ;;
      *) add_from_files ;;
    esac
    meshctl join --token-file /run/meshd-join-token --timeout 5m
    meshctl dns enable --yes
