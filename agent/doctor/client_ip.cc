#include "agent/doctor/client_ip.h"

#include <algorithm>
#include <set>

#include "net/socket/client_address.h"

namespace mesh::agent::doctor {
namespace {

constexpr model::CheckName kClientIpCheck = "client addresses";
// FTP, SSH, SMTP and SMB. Their servers run as root, and decide by the client's address.
constexpr std::uint16_t kAddressRulePorts[] = {21, 22, 25, 139, 445, 465, 587};

model::Finding of_preserving_services(const ClientIpFact& host) {
  Place place{kClientIpCheck, abbreviated_names(host.preserving)};
  if (!host.routed)
    return fault(std::move(place),
                 fmt::format("preserve_client_ip is set, so other hosts' calls are refused: there is no "
                             "local route for {}",
                             net::kUnknownClientV4.to_string()),
                 host.fix);
  if (!host.filtered.empty())
    return fault({kClientIpCheck, abbreviated_names(host.filtered)},
                 fmt::format("preserve_client_ip is set, so calls fail: a packet filter blocks the agent's "
                             "connections from {}",
                             net::kUnknownClientV4.to_string()),
                 fmt::format("allow {} on the interface lo in the firewall and in the unit's IPAddressAllow=",
                             net::kUnknownClientV4.to_string()));
  if (host.failure.empty()) return ok(std::move(place), "applications see the addresses of their clients");
  return warning(std::move(place),
                 fmt::format("preserve_client_ip is set, but applications see their clients as {} or {}: {}",
                             net::kUnknownClientV4.to_string(), net::kUnknownClientInNamespace.to_string(),
                             host.failure),
                 host.fix);
}

model::Finding of_unrouted_people(const ClientIpFact& host) {
  Place place{kClientIpCheck, "people calling " + abbreviated_names(host.for_people)};
  const std::string cause = "there is no local route for " + net::kUnknownClientV4.to_string();
  const std::string fix = "run 'systemctl restart meshd-steer'";
  if (!host.people_are_local) return fault(std::move(place), "their connections are refused: " + cause, fix);
  return warning(std::move(place), "they get whatever the application grants to localhost: " + cause, fix);
}

}  // namespace

// Most applications ignore their clients' addresses, so only those that are known not to are warned about.
Findings client_ip_findings(const ClientIpFact& host, const std::vector<ServiceFact>& services) {
  Findings out;
  std::set<std::string> on_device;
  for (const ServiceFact& service : services)
    if (service.on_device && host.preserving.contains(service.id)) on_device.insert(service.id);
  if (!on_device.empty())
    out.push_back(fault({kClientIpCheck, abbreviated_names(on_device)},
                        "preserve_client_ip is set, but the application's socket is bound to an interface, "
                        "so its replies cannot reach the agent",
                        "bind the application to an address instead, or set 'preserve_client_ip: false'"));
  if (!host.preserving.empty()) out.push_back(of_preserving_services(host));
  if (!host.for_people.empty()) out.push_back(of_unrouted_people(host));
  std::set<std::string> at_risk;
  std::set<std::string> others;
  for (const ServiceFact& service : services) {
    if (!service.listens || !host.undecided.contains(service.id)) continue;
    const bool known =
        service.trusts_localhost || std::ranges::count(kAddressRulePorts, service.where.port) != 0;
    (known ? at_risk : others).insert(service.id);
  }
  for (const std::string& id : at_risk) {
    others.erase(id);
    out.push_back(warning({kClientIpCheck, id},
                          "every mesh client appears to come from this host, so it gets whatever the "
                          "application grants to localhost, and rules for other addresses never match",
                          "add \"preserve_client_ip: true\" to the service's definition (or false, to accept "
                          "this) and run 'meshctl reload'"));
  }
  if (!others.empty())
    out.push_back(ok({kClientIpCheck, abbreviated_names(others)},
                     "mesh clients appear to come from this host; set 'preserve_client_ip: true' if an "
                     "application trusts localhost or has address rules"));
  return out;
}

}  // namespace mesh::agent::doctor
