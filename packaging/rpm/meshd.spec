# Packs the trees that packaging/release unpacked from the debs. The scripts match those in packaging/debian.
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost localhost
%global _binary_payload w6.gzdio
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global helper_units meshd-steer.service meshd-netns.service meshd-check.socket

# Replaces a running daemon gracefully. If the new version cannot start, the old one keeps serving.
%define replace_daemon() \
if [ -d /run/systemd/system ] && systemctl --quiet is-active %1; then \
  meshctl restart >/dev/null || { echo "Fix the cause, then run 'meshctl restart'." >&2; exit 1; } \
fi \
%{nil}

Name: meshd
Version: %{mesh_version}
Release: %{mesh_revision}
Summary: Service mesh for VMs and bare metal (agent)
License: Apache-2.0
AutoReqProv: no
Requires: meshctl = %{version}-%{release}
Requires(post): systemd
Recommends: nftables

%description
One agent per host provides service discovery, health checks and identities, and
proxies traffic between hosts over mutual TLS. Run 'meshctl join' to start it.

%package server
Summary: Service mesh for VMs and bare metal (server)
AutoReqProv: no
Requires: meshd = %{version}-%{release}

%description server
Servers replicate the service catalog, health status and authorization policy
with Raft. Run 'meshctl cluster init' to create a mesh.

%package -n meshctl
Summary: Service mesh for VMs and bare metal (command-line client)
AutoReqProv: no
Requires: libc.so.6(GLIBC_2.34)(64bit), libgcc_s.so.1()(64bit)

%description -n meshctl
meshctl manages services, health checks, intentions and cluster members through
a local or remote agent.

%install
mkdir -p %{buildroot}
for package in meshctl meshd meshd-server; do
  cp -a %{trees}/$package/. %{buildroot}
  (cd %{trees}/$package && find . -type d -path '*/mesh*' | sed 's|^\.|%%dir |' &&
    find . ! -type d | sed 's|^\.||; s|^/etc|%%config(noreplace) &|; s|.*/LICENSE$|%%license &|;
      s|.*/NOTICES$|%%license &|') >$package.files
done

%post
systemd-sysusers meshd.conf

%posttrans
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
  systemctl try-restart %{helper_units} || true
fi
%replace_daemon meshd.service

%posttrans server
%replace_daemon meshd-server.service

%preun
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  meshctl dns disable --yes >/dev/null || true
  systemctl --quiet disable --now meshd.service %{helper_units} || true
  meshd-steer remove || true
fi

%preun server
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
  systemctl --quiet disable --now meshd-server.service || true
fi

%postun
if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi

%files -f meshd.files
%files server -f meshd-server.files
%files -n meshctl -f meshctl.files
