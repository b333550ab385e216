#include "daemon/steer/direct_counter.h"

#include <algorithm>
#include <map>
#include <set>

#include "agent/capture/direct_connections.h"
#include "daemon/steer/bpf/exposure_guard.h"
#include "daemon/steer/nft/nft_exposure.h"

namespace mesh::steer {
namespace {

Status add_inbound_counts(const std::string& bpf_folder, agent::DirectCounts& counts) {
  MESH_TRY(in_nftables, nft_outsiders());
  MESH_TRY(in_bpf, ExposureGuard(bpf_folder).bpf_outsiders());
  std::map<std::pair<net::IpAddress, std::uint32_t>, agent::InboundCount> merged;
  const auto entry_of = [&merged](const Outsider& one) -> agent::InboundCount& {
    const std::uint32_t port = agent::GuardedPort{.port = one.port, .udp = one.udp}.key();
    agent::InboundCount& entry = merged[{one.from, port}];
    entry.client = one.from.to_string();
    entry.port = port;
    return entry;
  };
  for (const Outsider& one : in_nftables) entry_of(one).nftables = one.connections;
  for (const Outsider& one : in_bpf) entry_of(one).bpf = one.connections;
  for (auto& [key, entry] : merged) counts.inbound.push_back(std::move(entry));
  // A full set rejects new clients, and BPF does not see those whose connections NAT forwards.
  counts.inbound_full = has_full_set(in_nftables);
  return {};
}

void add_taken_dials(const DialHook::Taken& taken, const Backend& backend, agent::DirectCounts& counts) {
  counts.dials_full = taken.full;
  if (taken.dials.empty()) return;
  const auto own = agent::OwnAddresses::read();
  std::map<std::uint64_t, std::string> names;
  std::set<std::uint64_t> unrecorded;
  for (const DialHook::Dial& dial : taken.dials) {
    if (const auto path = backend.recorded_cgroup(dial.cgroup))
      names[dial.cgroup] = agent::cgroup_name(*path);
    else
      unrecorded.insert(dial.cgroup);
  }
  names.merge(agent::cgroup_names(backend.cgroup_root(), unrecorded));
  for (const DialHook::Dial& dial : taken.dials) {
    if (own.ok() && own->is_other_host(dial.source)) continue;  // a container
    agent::Dials& out = counts.dials.emplace_back();
    out.address = dial.to.to_string();
    out.cgroup = names[dial.cgroup];
    out.uid = dial.uid;
    out.connections = dial.connections;
  }
}

}  // namespace

agent::DirectCounts DirectCounter::respond(const agent::CountsRequest& request, const Capture& capture,
                                           const Backend& backend, MonoTime now) {
  agent::DirectCounts counts;
  counts.captures = capture.scope();
  const Status read = request.inbound ? add_inbound_counts(capture.places().bpf_folder, counts) : Status();
  if (!read.ok()) counts.inbound_fault = "meshd-steer cannot read its counters: " + read.error().message;
  if (!request.dials) return counts;
  requested_at_ = now;
  if (hook_) add_taken_dials(hook_->take(), backend, counts);
  if (const Status watching = watch(request.watched, backend, now); !watching.ok())
    counts.dial_fault = watching.error().message;
  return counts;
}

Status DirectCounter::watch(const std::vector<std::string>& addresses, const Backend& backend, MonoTime now) {
  if (addresses.empty()) {
    hook_.reset();
    return {};
  }
  if (addresses.size() > agent::kHookedAddressesMax)
    return error(Code::Overloaded, "{} watched addresses exceed the limit of {}", addresses.size(),
                 agent::kHookedAddressesMax);
  std::set<net::Address> parsed;
  for (const std::string& text : addresses) {
    MESH_TRY(address, net::Address::parse(text));
    parsed.insert(address);
  }
  if (!hook_) {
    if (!backend.records_senders()) return error(Code::Unsupported, "meshd-steer lacks BPF or cgroup v2");
    if (now < next_load_) return loaded_;
    auto attached = DialHook::attach(backend.cgroup_root());
    if (!attached.ok()) {
      next_load_ = now + kDialHookRetry;
      return loaded_ = attached.error();
    }
    hook_ = std::move(*attached);
  }
  return hook_->watch(parsed);
}

void DirectCounter::expire(MonoTime now) {
  if (hook_ && now >= requested_at_ + kDialHookIdleMax) hook_.reset();
}

}  // namespace mesh::steer
