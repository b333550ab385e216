#include "agent/doctor/client_ip.h"

#include <algorithm>
#include <iterator>
#include <set>

#include "net/socket/client_address.h"

namespace mesh::agent::doctor {
namespace {

constexpr model::CheckName kClientIpCheck = "client addresses";
// FTP, SSH, SMTP and SMB. Their servers run as root, and decide by the client's address.
constexpr std::uint16_t kAddressRulePorts[] = {21, 22, 25, 139, 445, 465, 587};

std::set<std::string> common_ids(const std::set<std::string>& one, const std::set<std::string>& other) {
  std::set<std::string> both;
  std::ranges::set_intersection(one, other, std::inserter(both, both.end()));
  return both;
}

model::Finding of_packet_filter(std::string where, std::string_view effect) {
  const std::string source = net::kUnknownClientV4.to_string();
  return fault(
      {kClientIpCheck, std::move(where)},
      fmt::format("{}: a packet filter blocks the agent's connections from {}", effect, source),
      fmt::format("allow {} on the interface lo in the firewall and in the unit's IPAddressAllow=", source));
}

model::Finding of_preserving_services(const ClientIpFact& host) {
  Place place{kClientIpCheck, abbreviated_names(host.preserving)};
  if (!host.routed)
    return fault(std::move(place),
                 fmt::format("preserve_client_ip is set, so other hosts' calls are refused: there is no "
                             "local route for {}",
                             net::kUnknownClientV4.to_string()),
                 host.fix);
  if (const auto filtered = common_ids(host.filtered, host.preserving); !filtered.empty())
    return of_packet_filter(abbreviated_names(filtered), "preserve_client_ip is set, so calls fail");
  if (host.failure.empty()) return ok(std::move(place), "applications see the addresses of their clients");
  return warning(std::move(place),
                 fmt::format("preserve_client_ip is set, but applications see their clients as {} or {}: {}",
                             net::kUnknownClientV4.to_string(), net::kUnknownClientInNamespace.to_string(),
                             host.failure),
                 host.fix);
}

std::string people_calling(const std::set<std::string>& ids) {
  return "people calling " + abbreviated_names(ids);
}

model::Finding of_unrouted_people(const ClientIpFact& host) {
  Place place{kClientIpCheck, people_calling(host.for_people)};
  const std::string cause = "there is no local route for " + net::kUnknownClientV4.to_string();
  if (!host.people_are_local)
    return fault(std::move(place), "their connections are refused: " + cause, host.people_fix);
  return warning(std::move(place), "they get whatever the application grants to localhost: " + cause,
                 host.people_fix);
}

void add_people_findings(const ClientIpFact& host, const std::set<std::string>& on_device, Findings& out) {
  if (!host.people_routed) return out.push_back(of_unrouted_people(host));
  if (const auto filtered = common_ids(host.filtered, host.for_people); !filtered.empty())
    out.push_back(of_packet_filter(people_calling(filtered), "their connections fail"));
  if (const auto bound = common_ids(on_device, host.for_people); !bound.empty())
    out.push_back(fault({kClientIpCheck, people_calling(bound)},
                        "their connections fail: the application's socket is bound to an interface, so its "
                        "replies cannot reach the agent",
                        "bind the application to an address instead"));
}

}  // namespace

// Most applications ignore their clients' addresses, so only those that are known not to are warned about.
Findings client_ip_findings(const ClientIpFact& host, const std::vector<ServiceFact>& services) {
  Findings out;
  std::set<std::string> on_device;
  for (const ServiceFact& service : services)
    if (service.on_device) on_device.insert(service.id);
  if (const auto bound = common_ids(on_device, host.preserving); !bound.empty())
    out.push_back(fault({kClientIpCheck, abbreviated_names(bound)},
                        "preserve_client_ip is set, but the application's socket is bound to an interface, "
                        "so its replies cannot reach the agent",
                        "bind the application to an address instead, or set 'preserve_client_ip: false'"));
  if (!host.preserving.empty()) out.push_back(of_preserving_services(host));
  add_people_findings(host, on_device, out);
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
