#include "agent/doctor/udp_senders.h"

#include <algorithm>

#include "base/os/file.h"
#include "base/text/integer.h"
#include "model/policy/authorize.h"
#include "model/releases.h"
#include "model/service/udp_ports.h"

namespace mesh::agent::doctor {
namespace {

Findings warn_of_older_senders(Place place, const std::set<std::string>& hosts) {
  if (hosts.empty()) return {};
  return {warning(std::move(place),
                  "hosts with an older release cannot send UDP through the mesh, and deliver it to their own "
                  "listener on that port: " +
                      abbreviated_names(hosts),
                  "upgrade them; until then, their applications must send to the service's real address, "
                  "which 'exposure: mesh' blocks")};
}

Result<std::uint64_t> read_conntrack_number(const std::string& path) {
  MESH_TRY(text, read_file(path, ByteCount{64}));
  const auto number = parse_integer<std::uint32_t>(std::string_view(text).substr(0, text.find('\n')));
  if (!number) return error(Code::Corrupt, "{} does not contain a number", path);
  return std::uint64_t{*number};
}

}  // namespace

std::set<std::string> hosts_without_udp(const model::Catalog& catalog, std::string_view name) {
  std::set<std::string> hosts;
  if (model::is_node_source(name)) {
    const model::Node* node = catalog.node_by_name(name.substr(model::kNodeSourcePrefix.size()));
    if (node != nullptr && !host_supports(*node, model::kUdpLevel)) hosts.insert(node->name);
  }
  for (const model::InstanceView& view : catalog.instances_of(name))
    if (!host_supports(*view.node, model::kUdpLevel)) hosts.insert(view.node->name);
  return hosts;
}

Findings older_udp_sender_findings(const model::Catalog& catalog, std::string_view node_id) {
  const auto receives = [](const model::ServiceInstance* one) { return model::has_udp_ports(*one); };
  if (std::ranges::none_of(catalog.instances_on(node_id), receives)) return {};
  std::set<std::string> hosts;
  for (const model::Node* node : catalog.nodes())
    if (!host_supports(*node, model::kUdpLevel)) hosts.insert(node->name);
  return warn_of_older_senders({"udp", "this cluster"}, hosts);
}

Findings older_udp_path_findings(const model::Catalog& catalog, std::string_view source,
                                 std::string_view destination) {
  const auto receives = [](const model::InstanceView& view) { return model::has_udp_ports(*view.instance); };
  if (std::ranges::none_of(catalog.instances_of(destination), receives)) return {};
  return warn_of_older_senders({"udp", std::string(source)}, hosts_without_udp(catalog, source));
}

Findings udp_sender_findings(const UdpSenderFact& host) {
  Place place{"udp", "this host"};
  Findings out;
  if (host.misdirected != 0)
    out.push_back(warning(
        {"steering", "this host"},
        fmt::format("a socket that selects a network interface cannot reach the mesh (packets refused: {})",
                    host.misdirected),
        "remove the interface from the application's settings (SO_BINDTODEVICE, IP_UNICAST_IF or "
        "IP_PKTINFO); or let it dial the service's real address, and run 'meshctl capture off' for it"));
  if (host.refused != 0 && !host.failure.empty()) {
    out.push_back(
        fault(std::move(place),
              fmt::format("UDP to mesh addresses is refused (datagrams: {}): {}", host.refused, host.failure),
              host.failure.ends_with("without --cgroup-dir")
                  ? "add '--cgroup-dir /sys/fs/cgroup' to the command line of meshd-steer, and restart it"
                  : "send to the service's real address, or use TCP; or give meshd-steer BPF and cgroup v2, "
                    "and run 'systemctl restart meshd-steer'"));
    return out;
  }
  if (host.refused != 0)  // a host that carries UDP reports only those of other namespaces
    out.push_back(warning(
        place,
        fmt::format("UDP to mesh addresses from a container or another network namespace is refused "
                    "(datagrams: {})",
                    host.refused),
        "send to the service's real address, use TCP, or run the sender in the host's network namespace"));
  if (host.lost == 0) return out;
  out.push_back(warning(
      std::move(place),
      fmt::format("UDP to mesh addresses was dropped before the agent read it (datagrams: {})", host.lost),
      "give the agent more CPU time or send less, unless the agent was stopped"));
  return out;
}

Findings conntrack_findings(const std::string& folder) {
  Place place{"conntrack", "this host"};
  const auto count = read_conntrack_number(folder + "/nf_conntrack_count");
  if (count.ok() ? *count == 0 : count.error().code == Code::NotFound) return {};
  const auto limit = count.ok() ? read_conntrack_number(folder + "/nf_conntrack_max") : count;
  if (!limit.ok()) return {model::not_checked(place.check, place.where, limit.error())};
  if (*limit == 0 || *count * 100 < *limit * kConntrackWarningPercent) return {};
  return {
      warning(std::move(place),
              fmt::format("the connection tracking table has {} of {} entries; when it is full, the kernel "
                          "drops new connections of every application",
                          *count, *limit),
              fmt::format("run 'sysctl -w net.netfilter.nf_conntrack_max={}', and add that setting to "
                          "/etc/sysctl.d",
                          2 * *limit))};
}

}  // namespace mesh::agent::doctor
