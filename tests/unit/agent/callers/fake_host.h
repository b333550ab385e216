// A host as a test wants it to look.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "agent/callers/host_view.h"
#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::agent {

struct FakeHost {
  std::map<std::string, uid_t> users;
  std::map<std::uint16_t, net::SocketFacts> listeners;  // by port
  std::vector<AddressListener> addresses;               // for every port
  std::vector<net::SocketEntry> sockets;                // all listeners, for TCP and UDP
  std::vector<net::RunScope> run_scopes;
  TempDir cgroup_root = TempDir::make().value();
  int cgroup_reads = 0;
  int listener_reads = 0;

  // Makes the folder; its id.
  std::uint64_t cgroup(const std::string& path) {
    REQUIRE(make_dirs(cgroup_root.file(path)).ok());
    const net::CgroupTree tree = net::CgroupTree::read(cgroup_root.path());
    return tree.find_path(path)->id;
  }
};

class FakeHostView final : public HostView {
 public:
  explicit FakeHostView(std::shared_ptr<FakeHost> host) : host_(std::move(host)) {}

  Result<uid_t> uid_of(const std::string& user) override {
    if (const auto found = host_->users.find(user); found != host_->users.end()) return found->second;
    return error(Code::NotFound, "there is no user {} on this host", user);
  }
  Result<gid_t> gid_of(const std::string& group) override { return error(Code::NotFound, "this host has no group {}", group); }
  Result<net::SocketFacts> listener_at(const net::Address& where) override {
    ++host_->listener_reads;
    if (const auto found = host_->listeners.find(where.port); found != host_->listeners.end()) return found->second;
    return error(Code::NotFound, "nobody listens");
  }
  std::vector<net::AssignedAddress> addresses() override { return {}; }
  std::vector<AddressListener> listeners_on(std::uint16_t, const std::vector<net::AssignedAddress>&) override { return host_->addresses; }
  Result<std::vector<net::SocketEntry>> listeners() override { return host_->sockets; }
  Result<std::vector<net::SocketEntry>> udp_sockets() override { return host_->sockets; }
  std::vector<net::RunScope> run_scopes() override { return host_->run_scopes; }
  net::CgroupTree cgroups() override {
    ++host_->cgroup_reads;
    return net::CgroupTree::read(host_->cgroup_root.path());
  }

 private:
  std::shared_ptr<FakeHost> host_;
};

}  // namespace mesh::agent
