#include "agent/xds/explain.h"

#include <algorithm>
#include <set>
#include <utility>

#include "agent/xds/translation.h"
#include "model/telemetry/checks.h"

namespace mesh::agent::xds {
namespace {

constexpr std::size_t kInstancesListed = 20;
constexpr std::string_view kUseProxy = "call the service through the proxy";

model::Finding xds_warning(std::string where, std::string what, std::string_view fix = {}) {
  return {model::FindingLevel::Warning, "xds", std::move(where), std::move(what), std::string(fix)};
}

std::string fix_for(const Note& note) {
  if (!note.fails_calls) return {};
  if (!note.remedy.empty()) return note.remedy;
  return fmt::format("change this in the config entries ('meshctl config list'), or {}", kUseProxy);
}

std::set<std::string> instances_without_direct_port(const proxy::ProxySnapshot& snapshot,
                                                    const Resource& routes) {
  std::set<std::string> instances;
  for (const auto& [target, known] : routes.inputs) {
    if (known == nullptr || !known->ports.contains("")) continue;
    for (const proxy::MeshEndpoint& endpoint : known->ports.at(""))
      if (endpoint.direct_address.port == 0)
        instances.insert(
            fmt::format("{} on {}", endpoint.instance_id, node_name(snapshot, endpoint.node_id.text())));
  }
  return instances;
}

}  // namespace

std::vector<model::Finding> explain(const proxy::ProxySnapshot& snapshot, const std::string& caller,
                                    const std::string& destination) {
  if (model::ServiceName::parse(destination).is_remote())
    return {xds_warning(destination, "is in a peered cluster, which only the proxy can reach", kUseProxy)};
  if (!model::is_mesh_name(destination))
    return {xds_warning(destination, "is not a service name, which an xds:/// target requires", kUseProxy)};
  std::vector<Note> notes;
  const Resource routes = Translation(snapshot, caller, Library::Other, &notes).routes(destination);
  std::vector<model::Finding> findings;
  findings.reserve(notes.size());
  for (const Note& note : notes) findings.push_back(xds_warning(note.where, note.what, fix_for(note)));
  const std::set<std::string> unreachable = instances_without_direct_port(snapshot, routes);
  std::size_t listed = 0;
  for (const std::string& instance : unreachable) {
    if (listed++ == kInstancesListed) {
      findings.push_back(xds_warning(destination, fmt::format("{} more instances have no direct port",
                                                              unreachable.size() - kInstancesListed)));
      break;
    }
    findings.push_back(xds_warning(instance, "has no direct port, so it gets no proxyless calls",
                                   "set direct_port in its definition; external services need the proxy"));
  }
  if (snapshot.outgoing_tls13)
    findings.push_back(xds_warning("mesh", "TLS.Outgoing.TLSMinVersion is not applied",
                                   "set TLS.Incoming.TLSMinVersion, which the destination enforces"));
  if (findings.empty())
    findings.push_back({model::FindingLevel::Ok,
                        "xds",
                        "xds:///" + destination,
                        "proxyless gRPC clients follow the same routes",
                        {}});
  return findings;
}

}  // namespace mesh::agent::xds
