#include "agent/doctor/traffic.h"

#include <fmt/ranges.h>

#include <set>

#include "agent/doctor/proxy_protocol.h"
#include "agent/doctor/udp_senders.h"

namespace mesh::agent::doctor {
namespace {

using model::Finding;
using model::ReasonCode;

// Empty if the mesh did what it was configured to do, as with a denial or an idle timeout.
std::string failure_advice(const proxy::RecentFailure& failure) {
  const std::string source = shell_word(failure.source);
  const std::string service = shell_word(failure.destination);
  const model::ServiceKey key = model::ServiceKey::parse(failure.destination);
  // The settings of an imported service are in its own cluster, under its name there.
  const std::string name = key.is_local() ? service : shell_word(key.name);
  const std::string where = key.is_local() ? "" : " in peer " + key.peer;
  switch (failure.reason) {
    case ReasonCode::AnswerTimeout:
      return fmt::format("find out why {} is slow, or raise its http.timeout and http.try_timeout{}", name,
                         where);
    case ReasonCode::Overloaded:
      return fmt::format(
          "reuse connections, or raise limits.max_connections of {}{}; the agent log names the limit", name,
          where);
    case ReasonCode::ConnectionLimit:
      return fmt::format("add instances of {}, or raise its MaxInboundConnections{}", name, where);
    case ReasonCode::RateLimited:
      return fmt::format(
          "send fewer requests, or raise RateLimits{}: 'meshctl config show service-defaults {}'", where,
          name);
    case ReasonCode::UpstreamLimit:
      return fmt::format("raise the circuit breaker limits: 'meshctl config show service-defaults {}'",
                         source);
    case ReasonCode::MessageTooLarge:
      return fmt::format("raise MaxRequestBytes of the route, or http.max_message_bytes of {}{}", name,
                         where);
    case ReasonCode::CallerAmbiguous:
      return "give each service on this host a distinct process.unit or process.user";
    case ReasonCode::NoAuthorizer:
      if (!key.is_local()) return fmt::format("start the external authorizer of {}{}", name, where);
      return fmt::format("start the external authorizer that 'meshctl explain {} {}' names", source, service);
    case ReasonCode::NoTokenKeys:
      return fmt::format("run 'meshctl doctor' on a host of {}{}", name, where);
    default:
      break;
  }
  if (failure.inbound || !has_trait(failure.reason, model::ReasonTrait::Probed)) return {};
  if (failure.source == model::kAnyPerson) return fmt::format("run 'meshctl doctor' on a host of {}", name);
  return fmt::format("run 'meshctl explain --probe {} {}'", source, service);
}

// Advice for a client that dialed a mesh address without a route. Empty if the route exists now.
std::string dialed_address_advice(const proxy::ProxySnapshot& snapshot, const net::Address& dialed) {
  if (find_route(snapshot, dialed) != nullptr) return {};
  std::string service;
  std::set<std::uint16_t> ports;
  for (const auto& [address, route] : *snapshot.routes) {
    if (address.ip != dialed.ip) continue;
    service = route.service;
    ports.insert(address.port);
  }
  if (ports.empty()) return "no service has this address; make the client resolve the service name again";
  return fmt::format("{} has no port {}; connect to port {}, or set mesh_port in its definition", service,
                     dialed.port, fmt::join(ports, " or "));
}

std::string udp_drop_advice(const proxy::RecentFailure& failure, const model::Catalog* catalog) {
  const bool unknown =
      failure.reason == ReasonCode::PortUnknown || failure.reason == ReasonCode::InstanceUnknown;
  if (unknown && catalog != nullptr)
    if (const auto hosts = hosts_without_udp(*catalog, failure.destination); !hosts.empty())
      return fmt::format("upgrade {} to receive UDP, and list the port in udp_ports there",
                         abbreviated_names(hosts));
  if (failure.reason == ReasonCode::NoRoute) return "make the sender resolve the service name again";
  if (failure.reason == ReasonCode::PortUnknown)
    return "add the port to udp_ports in the service's definition";
  if (failure.reason == ReasonCode::ConnectRefused)
    return "start the application, or correct udp_ports in its definition";
  if (failure.reason == ReasonCode::Overloaded)
    return "send less, add an instance, or enlarge the application's receive buffer";
  // A sender sees no error, so unlike with TCP, a denial is worth a warning.
  return fmt::format("run 'meshctl explain {} {}'", shell_word(failure.source),
                     shell_word(failure.destination));
}

// A probe uses TCP, so it cannot tell whether the cause persists.
Finding judge_udp_drops(const proxy::RecentFailure& failure, const Place& place, Duration age,
                        const model::Catalog* catalog) {
  // Datagrams wait for a silent host, and are dropped only if it stays silent.
  const std::string_view fate = failure.reason == ReasonCode::HostTimeout ? "delayed or dropped" : "dropped";
  const std::string summary = fmt::format("UDP datagrams were {} with {}, most recently {} ago", fate,
                                          enum_text(failure.reason), rounded(age));
  return age > kFailureWarningAge ? ok(place, summary)
                                  : warning(place, summary, udp_drop_advice(failure, catalog));
}

}  // namespace

TrafficCheck::TrafficCheck(proxy::ProxySnapshotPtr snapshot, std::vector<proxy::RecentFailure> failures,
                           MonoTime now, std::shared_ptr<const model::Catalog> catalog)
    : snapshot_(std::move(snapshot)),
      catalog_(std::move(catalog)),
      failures_(std::move(failures)),
      now_(now) {
  for (const auto& [id, instance] : *snapshot_->instances) {
    for (const auto& [port, protocol] : instance.protocols) {
      if (protocol == model::Protocol::Tcp || targets_.size() == kProtocolChecksMax) continue;
      targets_.push_back({.service = instance.service, .port = port, .node = snapshot_->node_name});
      targets_.back().endpoint.instance_id = id;
      targets_.back().endpoint.local = true;
    }
  }
  for (const proxy::RecentFailure& failure : failures_) {
    if (retests_.size() == kRetestedPathsMax) break;
    std::pair path(failure.source, failure.destination);
    if (failure.inbound || failure.udp || !has_trait(failure.reason, model::ReasonTrait::Probed) ||
        failure.source == model::kAnyPerson || retests_.contains(path))
      continue;
    // A gateway listener is recorded as GATEWAY:PORT. The gateway check covers its backends.
    if (failure.destination.find(':') != std::string::npos) continue;
    PathPlan plan = plan_path(*snapshot_, {failure.source, failure.destination});
    retests_.emplace(std::move(path), Retest{std::move(plan.findings), targets_.size(), plan.targets.size()});
    targets_.insert(targets_.end(), plan.targets.begin(), plan.targets.end());
  }
}

Findings TrafficCheck::findings(std::span<const proxy::ProbeResult> results,
                                std::string_view interface) const {
  Findings out;
  for (const proxy::ProbeResult& result : results)
    if (auto finding = protocol_finding(result); finding && result.target.source.empty())
      out.push_back(std::move(*finding));
  for (const proxy::RecentFailure& failure : failures_) out.push_back(judge(failure, results, interface));
  if (failures_.empty())
    out.push_back(ok({"traffic", "this host"}, "no recent connection or request has failed"));
  return out;
}

Finding TrafficCheck::judge(const proxy::RecentFailure& failure, std::span<const proxy::ProbeResult> results,
                            std::string_view interface) const {
  const Place place{"traffic", fmt::format("{} -> {}{}", failure.source, failure.destination,
                                           failure.inbound ? " (inbound)" : "")};
  const Duration age = std::max(now_ - failure.last, Duration{});
  if (failure.udp) return judge_udp_drops(failure, place, age, catalog_.get());
  const std::string summary =
      fmt::format("{} {} with {}, most recently {} ago", failure.count,
                  failure.count == 1 ? "failure" : "failures", enum_text(failure.reason), rounded(age));
  const auto retest = retests_.find({failure.source, failure.destination});
  if (!failure.inbound && has_trait(failure.reason, model::ReasonTrait::Probed) && retest != retests_.end()) {
    Findings hops;
    for (const auto& result : results.subspan(retest->second.first_target, retest->second.target_count))
      append(hops, hop_findings(result, interface));
    const Finding* cause = first_error(hops);
    if (cause == nullptr) cause = first_error(retest->second.explanation);
    for (const Finding& hop : hops)
      if (cause == nullptr && hop.level != model::FindingLevel::Ok) cause = &hop;
    if (cause != nullptr)
      return warning(place, fmt::format("{}; {} ({}): {}", summary, cause->where, cause->check, cause->what),
                     cause->fix);
    if (!hops.empty()) return ok(place, summary + "; a probe of this path succeeds now");
  }
  std::string advice;
  if (const auto dialed = net::Address::parse(failure.destination); dialed.ok())
    advice = dialed_address_advice(*snapshot_, *dialed);
  else if (const std::string_view fix = proxy_mismatch_fix(failure.destination); !fix.empty())
    advice = fix;
  else if (failure.destination.find(':') == std::string::npos)
    advice = failure_advice(failure);
  return advice.empty() || age > kFailureWarningAge ? ok(place, summary)
                                                    : warning(place, summary, std::move(advice));
}

}  // namespace mesh::agent::doctor
