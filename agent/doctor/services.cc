#include "agent/doctor/services.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "agent/capture/address_claims.h"
#include "agent/claims/file_claims.h"
#include "agent/containers/state.h"
#include "agent/proxy/explain.h"
#include "model/catalog/address_index.h"

namespace mesh::agent::doctor {
namespace {

void add_rule_backends(const model::RouteChain& chain, std::set<std::string>& backends) {
  for (const model::RouteChain::Rule& rule : chain.rules()) {
    if (answers_itself(rule.route->destination)) continue;
    for (const model::RouteChain::Share& share : rule.shares)
      if (!share.way->targets.empty()) backends.insert(share.way->targets.front().key().text());
  }
}

std::set<std::string> listener_backends(const proxy::ProxySnapshot& snapshot,
                                        const proxy::ServiceBind& bind) {
  std::set<std::string> backends;
  for (const auto& [server_name, service] : bind.ingress->names) backends.insert(service);
  const auto chain = find_chain(snapshot, bind.to.service);
  if (chain != nullptr && chain->targets().empty()) {  // the HTTP routes of a gateway entry
    add_rule_backends(*chain, backends);
    for (const model::RouteChain::Site& site : chain->sites()) add_rule_backends(*site.chain, backends);
  } else {
    backends.insert(bind.to.service);
  }
  backends.erase("");
  return backends;
}

bool redirects_to_https(const proxy::ProxySnapshot& snapshot, const proxy::ServiceBind& bind) {
  const auto redirects = [](const model::RouteChain::Rule& rule) {
    return rule.route->destination.request_redirect.scheme == "https";
  };
  const auto chain = find_chain(snapshot, bind.to.service);
  return chain != nullptr && std::ranges::any_of(chain->sites(), [&](const model::RouteChain::Site& site) {
           return std::ranges::any_of(site.chain->rules(), redirects);
         });
}

// Whether the step of an explanation reports a deny intention. The default policy and permissions that
// cannot apply to a TCP service may be oversights.
bool is_deliberate_denial(const proxy::ProxySnapshot& snapshot, const std::string& source,
                          const model::Finding& step) {
  if (step.check != "policy" || step.level != model::FindingLevel::Error) return false;
  const model::Decision decision = authorize(snapshot, source, step.subject.service);
  return !decision.allowed && decision.reason == model::ReasonCode::DeniedByIntention && !decision.by_request;
}

Findings listener_findings(const proxy::ProxySnapshot& snapshot, const proxy::ServiceBind& bind) {
  const Place place{"gateways", fmt::format("{} at {}", bind.owner, bind.at.to_string())};
  Findings out;
  for (const proxy::IngressCertificate& certificate : bind.ingress->certificates)
    if (certificate.identity == nullptr && !certificate.acme)  // see served_certificate_findings()
      out.push_back(fault(
          place, "no usable TLS certificate" + (certificate.host.empty() ? "" : " for " + certificate.host),
          fmt::format("name readable files under ingress.tls or ingress.certificates of {}, then run "
                      "'meshctl reload'",
                      bind.owner)));
  std::size_t checked = 0;
  std::vector<std::string> denied;
  for (const std::string& backend : listener_backends(snapshot, bind)) {
    if (checked == kGatewayBackendsMax) break;
    ++checked;
    Findings steps = explain(snapshot, {bind.owner, backend}).findings;
    const auto is_denial = [&](const auto& step) { return is_deliberate_denial(snapshot, bind.owner, step); };
    if (std::erase_if(steps, is_denial) != 0) denied.push_back(backend);
    if (const model::Finding* cause = first_error(steps))
      out.push_back(warning(
          place, fmt::format("backend {} is unavailable ({}): {}", backend, cause->check, cause->what),
          cause->fix));
  }
  if (out.empty() && checked == 0 && redirects_to_https(snapshot, bind))
    out.push_back(ok(place, "redirects requests to HTTPS"));
  if (out.empty())
    out.push_back(
        ok(place, fmt::format("backends that are allowed and healthy: {}", checked - denied.size())));
  for (const std::string& backend : denied)
    out.push_back(ok(place, fmt::format("backend {} is denied by an intention", backend)));
  return out;
}

}  // namespace

Findings health_findings(const LocalState& local) {
  Findings out;
  for (const auto& [id, check] : local.checks()) {
    if (check.row.status != model::CheckStatus::Critical) continue;
    const std::string& service = check.row.service_id;
    const Place place{"health", service.empty() ? "this node" : service};
    if (id == maintenance_check_id(service))
      out.push_back(warning(place, "in maintenance mode, so it receives no traffic",
                            fmt::format("end maintenance with PUT /v1/agent/{}?enable=false",
                                        service.empty() ? "maintenance" : "service/maintenance/" + service)));
    else if (id.starts_with(containers::kEngineCheckPrefix))
      out.push_back(
          warning(place, "receives no traffic: " + check.row.notes, "see the workload's status and log"));
    else if (check.row.type == "alias" && local.sidecar_parent(service) != nullptr)
      out.push_back(warning(place, "the sidecar is critical: " + check.row.output,
                            "fix that cause; clients of the direct port avoid the instance until then"));
    else
      out.push_back(warning(
          place, fmt::format("the {} check {} is critical", check.row.type, id),
          check.row.type == "ttl"
              ? "make the application report with PUT /v1/agent/check/pass/" + id
              : "fix the application or the check; 'meshctl health --state critical' shows its output"));
  }
  return out;
}

Findings registration_findings(const LocalState& local) {
  Findings out;
  for (const auto& [id, service] : local.services())
    if (!service.ignored_fields.empty())
      out.push_back(warning({"services", id},
                            "registered with fields that have no effect: " + service.ignored_fields,
                            "correct or remove them and register the service again"));
  return out;
}

Findings claim_findings(const AgentView& view, const proxy::ProxySnapshot& snapshot) {
  Findings out;
  for (const proxy::ServiceBind& bind : *snapshot.binds)
    if (!bind.conflict.empty() && bind.instance.empty())  // the check "ports" reports direct ports
      out.push_back((bind.shared ? warning : fault)({"services", bind.owner}, bind.conflict,
                                                    "give one of the listeners another address"));
  const FileClaims files(view.local, view.catalog);
  for (const auto& [id, service] : view.local.services()) {
    std::string why;
    if (const auto winners = files.winners_over(service); !winners.empty())
      why = fmt::format("it names a port of {}, which has exposure: mesh", winners.front()->instance.id);
    else if (const std::string owner = files.listening_owner(service); !owner.empty())
      why = fmt::format("the listener on its port belongs to {}", owner);
    if (!why.empty())
      out.push_back(fault({"services", id}, "receives no calls: " + why,
                          "deregister it, or register it again with service:write on both services"));
  }
  for (const SharedClaim& claim : unapproved_claims(view))
    out.push_back(
        warning({"services", claim.id}, fmt::format("shares {} with {}", claim.what, claim.holder_id),
                "deregister one of them; to approve it, register again with service:write on all services"));
  for (const auto& [id, instance] : *snapshot.instances)
    if (const LocalService* service = view.local.services().find(id);
        service != nullptr && service->claims.remote_only && instance.dial.empty())
      out.push_back(warning({"services", id},
                            "its address resolves to no other host, and its port on this host was taken",
                            "deregister it, and register it with a free port or an IP address"));
  std::map<std::uint16_t, const model::ServiceInstance*> ports;
  for (const model::Owner owner : {model::Owner::Agent, model::Owner::Catalog})
    for (const model::ServiceInstance* row : view.catalog.instances_on(view.local.node().id)) {
      if (row->owner != owner || !model::is_host_of(view.local.node(), model::canonical_host(row->address)))
        continue;
      for (const model::ServicePort& port : row->ports)
        if (const auto* first = ports.emplace(port.port, row).first->second;
            first->owner != owner && !model::same_name(first->name, row->name))
          out.push_back(warning({"services", row->id},
                                fmt::format("shares port {} of this host with {}", port.port, first->id),
                                "remove it with PUT /v1/catalog/deregister, or register it with this agent"));
    }
  return out;
}

Findings gateway_findings(const LocalState& local, const proxy::ProxySnapshot& snapshot) {
  Findings out;
  std::set<std::string> with_entry;
  for (const proxy::ServiceBind& bind : *snapshot.binds) {
    if (bind.ingress == nullptr) continue;
    if (bind.ingress->by_entry) with_entry.insert(bind.owner);
    if (bind.conflict.empty()) append(out, listener_findings(snapshot, bind));
  }
  for (const auto& [id, service] : local.services()) {
    const auto& ingress = service.instance.ingress;
    const bool needs_entry =
        std::any_of(ingress.begin(), ingress.end(), [](const auto& entry) { return !entry.gateway.empty(); });
    if (needs_entry && !with_entry.contains(model::fold_name(service.instance.name)))
      out.push_back(warning(
          {"gateways", id}, "the gateway has no listeners",
          fmt::format(
              "define an api-gateway or ingress-gateway entry named {} and run 'meshctl apply -f FILE'",
              service.instance.name)));
  }
  return out;
}

Findings capture_findings(const model::Catalog& catalog) {
  std::set<std::string> skipped;
  for (const std::string& id : nodes_with_changed_rows(catalog, {})) {
    const model::NodeAddresses node = model::addresses_on(catalog, id);
    for (const model::InstanceAddress& port : node.ports) {
      const std::string& address = port.address.empty() ? node.address : port.address;
      if (!net::IpAddress::parse(address).ok() && !model::same_name(address, "localhost"))
        skipped.insert(fmt::format("{} at {}:{}", port.service, address, port.port));
    }
  }
  if (skipped.empty()) return {};
  const auto shown = std::ranges::next(skipped.begin(), 5, skipped.end());
  return {warning({"services", "capture"},
                  fmt::format("capture skips host names of other machines, so direct calls to them bypass "
                              "the mesh ({} in total): {}",
                              skipped.size(), fmt::join(skipped.begin(), shown, ", ")),
                  "register these instances with IP addresses, or call their mesh names")};
}

}  // namespace mesh::agent::doctor
