#include "agent/doctor/client_ip.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "net/socket/client_address.h"

namespace mesh::agent::doctor {
namespace {

constexpr std::string_view kClientIpCheck = "client addresses";
constexpr std::size_t kClientIpNamesMax = 5;
// FTP, SSH, SMTP and SMB. Their servers run as root, and decide by the client's address.
constexpr std::uint16_t kAddressRulePorts[] = {21, 22, 25, 139, 445, 465, 587};

std::string some_service_ids(const std::set<std::string>& ids) {
  const std::size_t shown = std::min(ids.size(), kClientIpNamesMax);
  const std::string names = fmt::to_string(
      fmt::join(ids.begin(), std::next(ids.begin(), static_cast<std::ptrdiff_t>(shown)), ", "));
  return shown == ids.size() ? names : fmt::format("{} and {} more", names, ids.size() - shown);
}

model::Finding of_preserving_services(const ClientIpFact& host) {
  Place place{kClientIpCheck, some_service_ids(host.preserving)};
  if (!host.routed)
    return fault(std::move(place),
                 fmt::format("preserve_client_ip is set, so other hosts' calls are refused: there is no "
                             "local route for {}",
                             net::kUnknownClientV4.to_string()),
                 host.fix);
  if (host.failure.empty()) return ok(std::move(place), "applications see the addresses of their clients");
  return warning(std::move(place),
                 fmt::format("preserve_client_ip is set, but applications see their clients as {} or {}: {}",
                             net::kUnknownClientV4.to_string(), net::kUnknownClientInNamespace.to_string(),
                             host.failure),
                 host.fix);
}

}  // namespace

// Most applications ignore their clients' addresses, so only those that are known not to are warned about.
Findings client_ip_findings(const ClientIpFact& host, const std::vector<ServiceFact>& services) {
  Findings out;
  if (!host.preserving.empty()) out.push_back(of_preserving_services(host));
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
    out.push_back(ok({kClientIpCheck, some_service_ids(others)},
                     "mesh clients appear to come from this host; set 'preserve_client_ip: true' if an "
                     "application trusts localhost or has address rules"));
  return out;
}

}  // namespace mesh::agent::doctor
