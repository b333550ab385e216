#include "daemon/steer/bpf/exposure_guard.h"

#include <algorithm>
#include <array>
#include <map>

#include "base/hash.h"
#include "base/telemetry/log.h"
#include "daemon/steer/bpf/bpf_map.h"
#include "daemon/steer/network_key.h"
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
enum class Rule : std::uint32_t { Refuse = 1, Count, Pass };

}  // namespace

Status ExposureGuard::put(const std::vector<agent::GuardedPort>& ports) {
  const Status bpf = put_map(ports);
  const Status nft = in_nftables_ == ports ? Status() : nft_guard(ports);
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

Status ExposureGuard::put_map(const std::vector<agent::GuardedPort>& ports) const {
  if (const auto program = SkLookup(bpf_folder_).status(); !program.ok() || !program->attached)
    return error(Code::Precondition, "the sk_lookup program is not attached");
  std::map<NetworkKey, Rule> rules;
  std::map<Caller, std::uint32_t> overrides;
  for (const agent::GuardedPort& port : ports) {
    std::uint32_t owner = port.port;
    if (port.address) {  // a hash, so that an update does not move the rules of other addresses
      owner |= static_cast<std::uint32_t>(1 + (xxh3_64(port.address->to_string()) % 0xffff)) << 16;
      while (rules.contains({.owner = owner}) || owner == port.port) owner += 1U << 16;
      overrides[{port.port, NetworkKey::of(0, network_of_one(*port.address)).ip}] = owner;
    }
    const Rule rule = port.exposure == model::Exposure::Open ? Rule::Pass : port.exposure == model::Exposure::Count ? Rule::Count : Rule::Refuse;
    rules[{.owner = owner}] = rules[NetworkKey::all_ipv4(owner)] = rule;
    for (const net::IpNetwork& network : port.exceptions) rules[NetworkKey::of(owner, network)] = Rule::Pass;
  }
  MESH_TRY_STATUS(status_of(make_equal(folder_ + "/guards", rules)));
  return status_of(make_equal(folder_ + "/guard_overrides", overrides));
}

std::vector<Outsider> ExposureGuard::outsiders() const {
  std::vector<Outsider> found = nft_outsiders();
  const UniqueFd map(bpf_obj_get((folder_ + "/outsiders").c_str()));
  for (const Caller& caller : map ? keys_of<Caller>(map) : std::vector<Caller>()) {
    std::uint64_t connections = 0;
    if (bpf_map_lookup_elem(map.get(), &caller, &connections) != 0) continue;
    const Outsider one{static_cast<std::uint16_t>(caller.port), net::IpAddress::v6(caller.ip), connections};
    const auto same = std::find_if(found.begin(), found.end(), [&](const Outsider& other) { return other.port == one.port && other.from == one.from; });
    if (same == found.end()) found.push_back(one);
    else same->connections = std::max(same->connections, connections);  // both layers count an admitted connection
  }
  std::sort(found.begin(), found.end(), [](const Outsider& a, const Outsider& b) { return a.connections > b.connections; });
  return found;
}

}  // namespace mesh::steer
