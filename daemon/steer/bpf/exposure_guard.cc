#include "daemon/steer/bpf/exposure_guard.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <map>
#include <set>

#include "base/hash.h"
#include "base/telemetry/log.h"
#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/bpf/guard_rules.h"
#include "daemon/steer/nft/nft_exposure.h"
#include "daemon/steer/nft/nftables.h"
#include "daemon/steer/bpf/sk_lookup.h"

namespace mesh::steer {

namespace {

// Keys and values as steer.bpf.c has them.
struct Caller {
  std::uint32_t port = 0;
  std::array<std::uint8_t, 16> ip{};
  friend auto operator<=>(const Caller&, const Caller&) = default;
};

}  // namespace

Status ExposureGuard::put(const std::vector<agent::GuardedPort>& ports) {
  const Status nft = in_nftables_ == ports ? Status() : nft_guard(ports);
  const Status bpf = put_map(ports, nft.ok());
  const bool failed_before = std::exchange(nftables_failed_, !nft.ok());
  if (nft.ok()) {
    in_nftables_ = ports;
    return {};
  }
  if (!bpf.ok()) return error(Code::Precondition, "{}, and nftables failed: {}", bpf.error().message, nft.error().message);
  if (!failed_before) LOG_WARN("without nftables, `exposure` does not cover ports that NAT forwards to containers", {"cause", nft.error()});
  return {};
}

bool ExposureGuard::lost_rules() {
  if (!in_nftables_ || in_nftables_->empty() || nft_has_table(kNftExposureTable)) return false;
  in_nftables_.reset();
  return true;
}

Status ExposureGuard::put(const std::vector<agent::GuardedProcess>& processes) const {
  Status status = processes.empty() ? Status() : check_program();
  if (status.ok()) status = cgroups_.put(processes);
  return std::move(status).context("while closing new listeners in port ranges");
}

Status ExposureGuard::check_program() const {
  const auto program = SkLookup(bpf_folder_).status();
  return program.ok() && program->attached ? Status() : error(Code::Precondition, "the sk_lookup program is not attached");
}

Status ExposureGuard::put_map(const std::vector<agent::GuardedPort>& ports, bool has_nftables) const {
  MESH_TRY_STATUS(check_program());
  // If this layer cannot recognize UDP replies, it leaves UDP to the other one.
  const bool guards_udp = cgroups_.track_udp(std::ranges::any_of(ports, &agent::GuardedPort::udp)).ok() || !has_nftables;
  GuardRules rules;
  std::map<Caller, std::uint32_t> overrides;
  for (const agent::GuardedPort& port : ports) {
    if (port.udp && !guards_udp) continue;
    std::uint32_t owner = port.key();
    if (port.address) {  // a hash, so that an update does not move the rules of other addresses
      owner |= static_cast<std::uint32_t>(1 + (xxh3_64(port.address->to_string()) % 0xffff)) << 16;
      while (rules.contains({.owner = owner}) || owner < 2 * agent::kUdpGuard) owner += 1U << 16;
      overrides[{port.key(), NetworkKey::of(0, network_of_one(*port.address)).ip}] = owner;
    }
    add_guard_rules(rules, owner, port.exposure, port.exceptions);
  }
  MESH_TRY_STATUS(status_of(make_equal(folder_ + "/guards", rules)));
  return status_of(make_equal(folder_ + "/guard_overrides", overrides));
}

Result<std::vector<Outsider>> ExposureGuard::bpf_outsiders() const {
  std::vector<Outsider> found;
  const std::string path = folder_ + "/outsiders";
  if (::access(path.c_str(), F_OK) != 0 && errno == ENOENT) return found;  // such a host may deny bpf(2) altogether
  const UniqueFd map(bpf_obj_get(path.c_str()));
  if (!map) return io_error(path, errno);
  std::set<Caller> callers;  // the walk starts again if its position is evicted
  Caller key;
  for (const void* from = nullptr; bpf_map_get_next_key(map.get(), from, &key) == 0; from = &key) callers.insert(key);
  if (errno != ENOENT) return io_error(path, errno);
  for (const Caller& caller : callers) {
    std::uint64_t connections = 0;
    if (bpf_map_lookup_elem(map.get(), &caller, &connections) != 0) {
      if (errno == ENOENT) continue;
      return io_error(path, errno);
    }
    found.push_back({static_cast<std::uint16_t>(caller.port), net::IpAddress::v6(caller.ip), connections, (caller.port & agent::kUdpGuard) != 0});
  }
  return found;
}

Result<std::vector<Outsider>> ExposureGuard::outsiders() const {
  MESH_TRY(found, nft_outsiders());
  MESH_TRY(in_bpf, bpf_outsiders());
  for (const Outsider& one : in_bpf) {
    const auto same = std::find_if(found.begin(), found.end(), [&](const Outsider& other) { return other.port == one.port && other.from == one.from && other.udp == one.udp; });
    if (same == found.end()) found.push_back(one);
    else same->connections = std::max(same->connections, one.connections);  // both layers count an admitted connection
  }
  std::sort(found.begin(), found.end(), [](const Outsider& a, const Outsider& b) { return a.connections > b.connections; });
  return found;
}

}  // namespace mesh::steer
