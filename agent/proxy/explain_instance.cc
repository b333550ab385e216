#include "agent/proxy/explain_instance.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <vector>

#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/explain.h"
#include "agent/proxy/listeners/negotiated.h"
#include "model/telemetry/checks.h"
#include "net/mesh_range.h"

namespace mesh::proxy {
namespace {

constexpr std::size_t kSuggestedNamesMax = 5;

struct ParsedInstanceName {
  std::string selector;
  model::ServiceKey service;
};

std::optional<ParsedInstanceName> parse_instance_name(const ProxySnapshot& snapshot, std::string_view text) {
  constexpr std::string_view kKind = ".virtual.";
  const std::string name = std::string(text.substr(0, text.find(':'))) + '.';
  const std::size_t kind = name.rfind(kKind);
  const std::size_t dot =
      kind == std::string::npos || kind == 0 ? std::string::npos : name.rfind('.', kind - 1);
  if (dot == std::string::npos) return std::nullopt;
  const std::size_t site = kind + kKind.size();
  model::ServiceKey service{name.substr(site, name.find('.', site) - site),
                            name.substr(dot + 1, kind - dot - 1)};
  if (snapshot.sites->of(ServiceName(service)) == nullptr) service.peer.clear();
  return ParsedInstanceName{name.substr(0, dot), std::move(service)};
}

std::string plain_host_name(const ProxySnapshot& snapshot, const ServiceName& service,
                            const MeshEndpoint& endpoint) {
  const std::string name = host_name(snapshot, service, endpoint.node_id.text());
  return name.substr(name.rfind('/') + 1);
}

std::vector<MeshEndpoint> selected_endpoints(const ProxySnapshot& snapshot, const ParsedInstanceName& name,
                                             const std::vector<MeshEndpoint>& all) {
  const ServiceName service(name.service);
  std::vector<MeshEndpoint> matches;
  for (const auto selects : {model::selects_instance_in_full, model::selects_instance}) {
    std::ranges::copy_if(all, std::back_inserter(matches), [&](const MeshEndpoint& each) {
      return selects(name.selector, each.instance_id, plain_host_name(snapshot, service, each));
    });
    if (!matches.empty()) break;
  }
  return matches;
}

// 0 if the service has no route.
std::uint32_t routed_address_of(const ProxySnapshot& snapshot, const std::string& service) {
  for (const auto& [address, route] : *snapshot.routes)
    if (route.service == service) return address.ip.v4_value();
  return 0;
}

std::string missing_address_fix(const model::AddressedInstance& instance, const model::ServiceKey& service) {
  if (!service.is_local()) return "change the instance's ID, split the service, or import fewer services";
  if (instance.stored == model::kNoAddressLeft)
    return "the instance addresses are used up; remove unused instances, and deregister and register this "
           "one after their quarantine";
  return "upgrade the hosts that 'meshctl rollout' lists, then deregister the instance and register it again";
}

std::string suggest_names(const ProxySnapshot& snapshot, const model::ServiceKey& service,
                          const std::vector<MeshEndpoint>& endpoints) {
  std::vector<std::string> names;
  for (const MeshEndpoint& endpoint : endpoints) {
    if (names.size() == kSuggestedNamesMax) break;
    const std::string node = plain_host_name(snapshot, ServiceName(service), endpoint);
    names.push_back(model::instance_name(endpoint.instance_id, node, service));
  }
  return fmt::format("use the name of one instance, followed by the domain: {}", fmt::join(names, ", "));
}

std::shared_ptr<const model::RouteChain> pinned_chain(const model::RouteChain& chain,
                                                      const std::string& service) {
  std::vector<model::RouteChain::Rule> rules = chain.rules();
  for (model::RouteChain::Rule& rule : rules)
    if (auto way = pinned_way(rule, service)) rule.shares = {{model::RouteChain::kDraws, std::move(way)}};
  return std::make_shared<const model::RouteChain>(std::move(rules));
}

// Health and weight do not apply to a connection that is addressed to the instance.
void keep_only(ProxySnapshot& snapshot, ServiceEndpoints service, model::InstanceHash instance) {
  for (auto& [port, endpoints] : service.ports) {
    std::erase_if(endpoints, [instance](const MeshEndpoint& each) { return hash_of(each) != instance; });
    for (MeshEndpoint& endpoint : endpoints) {
      endpoint.healthy = true;
      endpoint.by_panic = false;
      endpoint.silent_since = 0;
      endpoint.weight = 1;
    }
  }
  service.default_target.reset();
  std::erase_if(service.ports, [](const auto& port) { return port.second.empty(); });
  auto chains = std::make_shared<ChainTable>(*snapshot.chains);
  chains->erase(service.service);
  if (const auto chain = find_chain(snapshot, service.service);
      chain != nullptr && !service.http_ports.empty())
    chains->set(service.service, pinned_chain(*chain, service.service));
  snapshot.chains = std::move(chains);
  snapshot.guarded_chains = std::make_shared<GuardedChains>();  // an ingress cannot address an instance
  auto table = std::make_shared<EndpointTable>(*snapshot.endpoints);
  const std::string key = service.service;
  table->set(key, std::make_shared<const ServiceEndpoints>(std::move(service)));
  snapshot.endpoints = std::move(table);
}

struct CapturedDestination {
  ServiceName service;
  std::optional<net::Address> instance;  // in the service's block; empty: the connection is balanced
  model::InstanceHash range_of = model::kAnyInstance;  // set instead if the port is in this instance's ranges
};

std::optional<CapturedDestination> captured_destination(const ProxySnapshot& snapshot,
                                                        std::string_view text) {
  const auto dialed = net::Address::parse(text);
  if (!dialed.ok()) return std::nullopt;
  const net::Address mesh = redirected_address(snapshot, *dialed);
  if (mesh == *dialed) {
    const auto call =
        net::is_mesh_address(dialed->ip) ? nullptr : plan_negotiated_call(snapshot, *dialed, false);
    if (call == nullptr) return std::nullopt;
    return CapturedDestination{call->targets.back().service, {}, call->targets.back().instance};
  }
  if (const Route* route = find_route(snapshot, mesh)) return CapturedDestination{route->service, {}};
  if (const ServiceName* service = find_block_service(snapshot, mesh.ip))
    return CapturedDestination{*service, mesh};
  return std::nullopt;
}

InstanceQuestion about_captured(const ProxySnapshot& snapshot, const model::ExplainQuestion& question,
                                const CapturedDestination& to) {
  InstanceQuestion out{snapshot, question, {}};
  out.question.destination = to.service;
  out.finding.check = "address";
  out.finding.where = question.destination;
  out.finding.level = model::FindingLevel::Ok;
  out.finding.what = fmt::format("under capture, is an address of {}", to.service);
  const auto endpoints = find_endpoints(snapshot, to.service);
  if (to.range_of != model::kAnyInstance) {
    out.finding.what +=
        " while one of its processes listens on that port; otherwise the connection is direct";
    if (endpoints != nullptr) keep_only(out.snapshot, *endpoints, to.range_of);
  } else if (!to.instance) {
    out.finding.what += " and is balanced like its name; set dialed_directly to keep the instance";
  } else if (const auto route = find_instance_route(snapshot, to.service, *to.instance)) {
    const MeshEndpoint& one = *std::ranges::find(endpoints->ports.at(""), route->instance, hash_of);
    const std::string name =
        fmt::format("{} on {}", one.instance_id, host_name(snapshot, to.service, one.node_id.text()));
    out.finding.what += fmt::format(" and reaches only {}, without splits or failover", name);
    if (!one.usable() || one.by_panic) out.unusable = name;
    keep_only(out.snapshot, *endpoints, route->instance);
  } else if (endpoints != nullptr) {
    out.finding.level = model::FindingLevel::Error;
    out.finding.what += ", but no instance in the mesh has it (NO_ROUTE)";
    out.finding.fix =
        "register the instance with an agent, or exempt the address with 'meshctl capture on --except'";
  }
  return out;
}

}  // namespace

std::string describe_direct_addresses(const ServiceEndpoints& service) {
  std::set<std::string> all;
  for (const DirectAddress& direct : service.direct) all.insert(direct.registered.to_string());
  const auto shown = std::ranges::next(all.begin(), kSuggestedNamesMax, all.end());
  return fmt::format(
      "captured connections go to the instance that was dialed, without splits or failover "
      "(DialedDirectly), at {}{}",
      fmt::join(all.begin(), shown, ", "),
      shown == all.end() ? "" : fmt::format(" and {} more", all.size() - kSuggestedNamesMax));
}

std::string explained_service(const ProxySnapshot& snapshot, const std::string& destination) {
  if (const auto captured = captured_destination(snapshot, destination)) return captured->service.text();
  const auto name = parse_instance_name(snapshot, destination);
  return name ? name->service.text() : destination;
}

std::optional<InstanceQuestion> about_instance(const ProxySnapshot& snapshot,
                                               const model::ExplainQuestion& question) {
  if (const auto captured = captured_destination(snapshot, question.destination))
    return about_captured(snapshot, question, *captured);
  const auto name = parse_instance_name(snapshot, question.destination);
  if (!name) return std::nullopt;
  const ServiceName service(name->service);
  InstanceQuestion out{snapshot, question, {}};
  out.question.destination = service;
  out.finding.check = "address";
  out.finding.where = question.destination;
  const auto report = [&out](model::FindingLevel level, std::string what, std::string fix = {}) {
    out.finding.level = level;
    out.finding.what = std::move(what);
    out.finding.fix = std::move(fix);
    return std::move(out);
  };
  const auto endpoints = find_endpoints(snapshot, service);
  if (endpoints == nullptr || endpoints->ports.empty())  // the service's own explanation gives the cause
    return report(model::FindingLevel::Ok, "is an instance name of " + service.text());

  const std::vector<MeshEndpoint>& all = endpoints->ports.at("");
  const std::vector<MeshEndpoint> matches = selected_endpoints(snapshot, *name, all);
  if (matches.size() != 1)
    return report(model::FindingLevel::Error,
                  fmt::format("matches {} instances of {}, so it does not resolve", matches.size(), service),
                  suggest_names(snapshot, name->service, matches.empty() ? all : matches));

  const model::AddressedInstance instance = addressed_endpoints(matches).front();
  const auto address =
      model::address_of_instance(routed_address_of(snapshot, service), instance, addressed_endpoints(all));
  if (!address)
    return report(model::FindingLevel::Error, "has no address, so it does not resolve",
                  missing_address_fix(instance, name->service));
  if (const std::size_t colon = question.destination.find(':'); colon != std::string::npos) {
    const auto dialed =
        net::Address::parse(net::IpAddress::v4(*address).to_string() + question.destination.substr(colon));
    if (!dialed.ok() || !find_instance_route(snapshot, service, *dialed))
      return report(model::FindingLevel::Error, "has no such port (NO_ROUTE)",
                    "add the port to the service's definition");
  }
  if (const MeshEndpoint& one = matches.front(); !one.usable() || one.by_panic)
    out.unusable = fmt::format("{} on {}", one.instance_id, host_name(snapshot, service, one.node_id.text()));
  keep_only(out.snapshot, *endpoints, hash_of(matches.front()));
  return report(model::FindingLevel::Ok,
                fmt::format("is {}, which reaches only this instance, without splits or failover",
                            net::IpAddress::v4(*address).to_string()));
}

model::Diagnosis explain_instance(const InstanceQuestion& instance) {
  model::Diagnosis out;
  out.node = instance.snapshot.node_name;
  if (instance.finding.level != model::FindingLevel::Error)
    out = explain(instance.snapshot, instance.question);
  std::erase_if(out.findings, [](const model::Finding& step) {
    return step.check == "address" && step.level == model::FindingLevel::Ok;
  });
  for (model::Finding& step : out.findings) {
    if (step.check != "instances" || step.where != instance.unusable) continue;
    step.level = model::FindingLevel::Warning;
    step.what = "is unhealthy or has weight 0, but accepts connections to its own name or address";
  }
  const auto after_caller = std::ranges::find_if(out.findings, [](const model::Finding& step) {
    return step.check != "caller" && step.check != "certificate";
  });
  out.findings.insert(after_caller, instance.finding);
  return out;
}

}  // namespace mesh::proxy
