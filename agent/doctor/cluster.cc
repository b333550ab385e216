#include "agent/doctor/cluster.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "model/cluster/server_health.h"

namespace mesh::agent::doctor {
namespace {

bool is_blocked(Reachability result) {
  return result == Reachability::Rejected || result == Reachability::NoResponse;
}

std::string start_or_remove(std::string_view name, std::string_view unit) {
  return fmt::format(
      "run 'systemctl start {}' on {}, or restore its network; if the host is gone permanently, run "
      "'meshctl cluster remove {}'",
      unit, name, shell_word(name));
}

Findings reachability_findings(const PeerReachability& peer, std::string_view interface) {
  const Place place{"peers", fmt::format("{} ({})", peer.name, peer.gossip.ip.to_string())};
  Findings out;
  const auto check_port = [&](Reachability result, std::string_view protocol, std::uint16_t port,
                              std::string_view use) {
    if (!is_blocked(result)) return;
    out.push_back(warning(
        place,
        fmt::format("{} port {} ({}) {}", protocol, port, use,
                    result == Reachability::Rejected ? "rejects this host" : "does not respond"),
        fmt::format("allow {} port {} from this host to {} in the firewall", protocol, port, peer.name)));
  };
  check_port(peer.mesh, "TCP", peer.mesh_port, "service traffic");
  check_port(peer.rpc, "TCP", peer.rpc_port, "server RPC");
  check_port(peer.gateway, "TCP", peer.gateway_port, "mesh gateway");
  check_port(peer.gossip_tcp, "TCP", peer.gossip.port, "gossip");
  check_port(peer.udp_outbound, "UDP", peer.gossip.port, "gossip");
  if (peer.gossip_tcp == Reachability::Closed)
    out.push_back(warning(place,
                          fmt::format("TCP port {} (gossip) closes connections: the agent may be at its "
                                      "descriptor limit, or have another gossip key",
                                      peer.gossip.port),
                          fmt::format("run 'meshctl doctor' on {}", peer.name)));
  if (is_blocked(peer.gossip_tcp) && is_blocked(peer.udp_outbound))
    for (model::Finding& finding : out) finding.fix.insert(0, "start the agent there; if it is running, ");
  if (peer.gossip_tcp == Reachability::Reachable && peer.large_packets == Reachability::NoResponse)
    out.push_back(warning(place, "small packets arrive, but large packets do not: probably an MTU black hole",
                          mtu_fix(interface)));
  return out;
}

// With direct peerings, only servers and dedicated gateways connect to gateways.
bool uses_mesh_gateways(const AgentView& view) {
  return view.catalog.mesh_gateway(view.local.node().id) != nullptr ||
         std::ranges::any_of(view.catalog.peerings(), [](const model::Peering* peering) {
           return peering->settings.network != model::PeerNetwork::Direct;
         });
}

// Failed servers are reported by server_findings() while there is a leader.
Findings failed_member_findings(const AgentView& view) {
  Findings out;
  if (view.members == nullptr) return out;
  std::size_t failed = 0;
  for (const Member& member : *view.members) {
    if (member.status != MemberStatus::Failed || view.catalog.node_name_of(member.node_id).empty()) continue;
    if ((member.server && !view.leader.empty()) || ++failed > kFailedPeersListedMax) continue;
    out.push_back(warning({"peers", fmt::format("{} ({})", member.name, member.address)},
                          "marked as failed: its agent does not respond to gossip",
                          start_or_remove(member.name, member.server ? "meshd-server" : "meshd")));
  }
  if (failed > out.size())
    out.push_back(warning({"peers", "other hosts"},
                          fmt::format("{} more are marked as failed", failed - out.size()),
                          "run 'meshctl members' to list them"));
  return out;
}

}  // namespace

std::vector<PeerReachability> select_peers(const AgentView& view, Rng& rng,
                                           const std::set<std::string>* only) {
  if (view.members == nullptr) return {};
  std::vector<const Member*> members;
  for (const Member& member : *view.members) {
    if (member.status != MemberStatus::Alive || member.node_id == view.local.node().id.text()) continue;
    if (only != nullptr && !only->contains(member.name)) continue;
    members.push_back(&member);
    std::swap(members.back(), members[rng.below(members.size())]);
  }
  const auto gateways =
      std::partition(members.begin(), members.end(), [](const Member* member) { return member->server; });
  const auto agents = std::partition(gateways, members.end(), [&view](const Member* member) {
    return view.catalog.mesh_gateway(member->node_id) != nullptr;
  });
  // A partial catalog knows the mesh ports only of the hosts whose services this one uses, so those go first.
  std::partition(agents, members.end(),
                 [&view](const Member* member) { return view.catalog.node(member->node_id) != nullptr; });
  members.resize(std::min(members.size(), kTestedPeersMax));
  std::vector<PeerReachability> peers;
  for (const Member* member : members) {
    const auto id = Uuid::parse(member->node_id);
    const auto ip = net::IpAddress::parse(member->address);
    if (!id.ok() || !ip.ok()) continue;
    PeerReachability peer{.id = *id, .name = member->name, .gossip = {*ip, member->port}};
    const model::Node* node = view.catalog.node(member->node_id);
    if (node != nullptr && !view.catalog.instances_on(member->node_id).empty())
      peer.mesh_port = node->mesh_port;
    if (const model::Server* server = view.catalog.server_on(model::NodeId(member->node_id)))
      if (const auto rpc = net::Address::parse(server->address); rpc.ok()) peer.rpc_port = rpc->port;
    if (const model::MeshGateway* gateway = view.catalog.mesh_gateway(member->node_id))
      if (const auto address = net::Address::parse(gateway->address);
          address.ok() && uses_mesh_gateways(view))
        peer.gateway_port = address->port;
    peers.push_back(std::move(peer));
  }
  std::sort(peers.begin(), peers.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return peers;
}

Findings peer_findings(const AgentView& view, const ReachabilityTest& test, std::string_view interface) {
  Findings out;
  std::vector<std::string> cannot_reach_us;
  std::size_t reached = 0;
  for (const PeerReachability& peer : test.peers) {
    append(out, reachability_findings(peer, interface));
    if (peer.udp_outbound != Reachability::Reachable) continue;
    ++reached;
    if (is_blocked(peer.udp_inbound)) cannot_reach_us.push_back(peer.name);
  }
  if (!cannot_reach_us.empty())
    out.push_back(
        warning({"peers", "this host"},
                fmt::format("inbound UDP to {} (gossip) does not arrive from {}",
                            test.own_address.to_string(), fmt::join(cannot_reach_us, ", ")),
                fmt::format("allow UDP port {} from the other hosts to {} in the firewall; if the address is "
                            "wrong, correct `advertise`",
                            test.own_address.port, view.local.node().name)));
  if (!test.shortage.empty()) out.push_back(model::not_checked("peers", "other hosts", test.shortage));
  if (out.empty() && reached != 0)
    out.push_back(ok({"peers", fmt::format("{} tested", reached)},
                     "reachable over TCP and UDP, and large packets arrive"));
  append(out, failed_member_findings(view));
  return out;
}

Findings server_findings(const model::StatusResponse& status) {
  const model::Autopilot limits = status.autopilot.value_or(model::kDefaultAutopilot);
  const auto is_down = [&](const model::ServerStatus& server) {
    return server.last_contact.value_or(Duration{}) > limits.last_contact_threshold;
  };
  int voters = 0;
  int voters_up = 0;
  for (const model::ServerStatus& server : status.servers) {
    if (server.role != model::ServerRole::Voter && server.role != model::ServerRole::Leader) continue;
    ++voters;
    if (!is_down(server) && !model::is_impaired(server) && server.lag <= limits.max_trailing_logs)
      ++voters_up;
  }
  const std::string tolerance =
      fmt::format("failure tolerance is {}", std::max(voters_up - voters / 2 - 1, 0));
  Findings out;
  for (const model::ServerStatus& server : status.servers) {
    if (server.name.empty()) continue;  // its removal is in progress
    const Place place{"servers", fmt::format("{} ({})", server.name, server.address)};
    if (is_down(server))
      out.push_back(warning(place,
                            fmt::format("down: no contact with the leader for {}; {}",
                                        rounded(server.last_contact.value_or(Duration{})), tolerance),
                            start_or_remove(server.name, "meshd-server")));
    else if (server.trouble == model::kTroubleOlderRelease)
      out.push_back(warning(place, "runs an older release, which keeps newer features disabled",
                            "upgrade meshd on " + server.name));
    else if (!server.trouble.empty() || server.lag > limits.max_trailing_logs)
      out.push_back(warning(place,
                            server.trouble.empty()
                                ? fmt::format("{} log entries behind the leader; {}", server.lag, tolerance)
                                : fmt::format("unhealthy: {}; {}", server.trouble, tolerance),
                            fmt::format("check the disk and the server log on {}", server.name)));
  }
  if (out.empty())
    out.push_back(
        ok({"servers", "the cluster"}, fmt::format("{} healthy; {}", status.servers.size(), tolerance)));
  return out;
}

model::Finding readable_secrets_finding(const std::vector<std::string>& outdated) {
  const Place place{"acl", "token secrets"};
  if (outdated.empty()) return ok(place, "readable with acl:write");
  const std::size_t others = outdated.size() - 1;
  return warning(place,
                 fmt::format("readable, but hosts with an older release neither store nor return them: {}{}",
                             outdated.front(), others == 0 ? "" : fmt::format(" and {} more", others)),
                 "upgrade them; 'meshctl rollout' has the complete list");
}

}  // namespace mesh::agent::doctor
