#include "agent/doctor/path.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <tuple>

#include "agent/proxy/explain.h"
#include "agent/proxy/explain_instance.h"
#include "agent/proxy/probe/application_check.h"
#include "base/text/message_decoder.h"
#include "base/text/shell.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::agent::doctor {
namespace {

using model::Finding;
using model::ReasonCode;
using proxy::DetectedProtocol;
using proxy::ProbeResult;
using proxy::ProbeStep;

// Unhealthy instances are probed only if no instance is healthy; the probe then shows why.
void add_probe_targets(const proxy::ProxySnapshot& snapshot, const std::string& source,
                       const model::RouteTarget& route, std::vector<proxy::ProbeTarget>& targets) {
  const auto service = find_endpoints(snapshot, route.text());
  if (service == nullptr) return;
  const model::ServiceName key(route.key());
  for (const auto& [port, endpoints] : service->ports) {
    if (port.empty() && service->ports.size() > 1) continue;  // an alias of the main port
    const auto protocol = service->http_ports.contains(port) ? model::Protocol::Http : model::Protocol::Tcp;
    const proxy::ProbePermission permission = authorize_probe(snapshot, source, key, protocol);
    if (!key.is_remote() && !permission.connect) continue;
    const bool per_request = !key.is_remote() && !permission.send_request;
    const bool any_usable = std::any_of(endpoints.begin(), endpoints.end(),
                                        [](const auto& endpoint) { return endpoint.usable(); });
    for (const proxy::MeshEndpoint& endpoint : endpoints)
      if (endpoint.usable() || !any_usable)
        targets.push_back(
            {source, key, port, host_name(snapshot, key, endpoint.node_id.text()), endpoint, per_request});
  }
}

std::string probed_instance(const ProbeResult& result) {
  const proxy::ProbeTarget& target = result.target;
  const bool main_port = target.port.empty() || target.port == model::kMainPort;
  return fmt::format("{}{} on {}", target.endpoint.instance_id, main_port ? "" : " port " + target.port,
                     target.node);
}

std::string probe_error(const ProbeResult& result) {
  return fmt::format("{} ({})", result.text, enum_text(result.reason));
}

Finding local_gateway_failure(const ProbeResult& result) {
  std::vector<std::string> addresses;
  std::set<std::uint16_t> ports;
  for (const net::Address& gateway : result.tunnel->gateways) {
    addresses.push_back(gateway.to_string());
    ports.insert(gateway.port);
  }
  return fault({"network", probed_instance(result)},
               "this host cannot connect to its own cluster's mesh gateways: " + probe_error(result),
               fmt::format("allow TCP port {} from this host to {} in the firewall, and check that meshd "
                           "runs there",
                           fmt::join(ports, " and "), fmt::join(addresses, ", ")));
}

// REQUIRES a probe through mesh gateways that failed before TLS was established.
Finding tunnel_failure(const ProbeResult& result) {
  using proxy::TunnelFault;
  const std::string& node = result.target.node;
  const std::string peer = model::ServiceKey::parse(result.target.service).peer;
  const Place place{"network", probed_instance(result)};
  const std::uint16_t port = result.target.endpoint.mesh.port;
  const std::string unreachable =
      fmt::format("the peer's gateway cannot reach {} on TCP port {}", node, port);
  const std::string open_port = fmt::format(
      "in peer {}, allow TCP port {} from its mesh gateways to {}, and check that the agent runs there", peer,
      port, node);
  switch (result.tunnel->fault) {
    case TunnelFault::GatewayUnreachable:
      return local_gateway_failure(result);
    case TunnelFault::HostUnreachable:
      return fault(place, unreachable, open_port);
    case TunnelFault::Unexplained:
      return fault(place, "the tunnel was reset, probably because " + unreachable, open_port);
    case TunnelFault::Denied:
      return fault(
          place, fmt::format("the peer's gateway denies access to {}", node),
          fmt::format("in peer {}, check that this instance is still registered and exported", peer));
    case TunnelFault::Overloaded:
      return fault(place, "the peer's gateway has reached its limit of tunnels",
                   fmt::format("reuse connections, or add a mesh gateway in peer {}", peer));
    case TunnelFault::NoLink:
      return fault(place, "the link to the peer is down or does not respond", "meshctl peer show " + peer);
    case TunnelFault::None:
      break;
  }
  return fault(place, probe_error(result), "meshctl peer show " + peer);
}

Finding connect_failure(const ProbeResult& result) {
  const proxy::ProbeTarget& target = result.target;
  if (result.tunnel) return tunnel_failure(result);
  if (const model::ServiceKey key = model::ServiceKey::parse(target.service); !key.is_local()) {
    if (result.reason != ReasonCode::HostTimeout && result.reason != ReasonCode::HostUnreachable)
      return fault({"network", probed_instance(result)}, probe_error(result),
                   "meshctl peer show " + key.peer);
    return fault(
        {"network", probed_instance(result)},
        fmt::format("cannot connect directly to the agent on {}: {}", target.node, probe_error(result)),
        fmt::format("check that this host has a route to {} and that the agent runs there, and allow "
                    "TCP port {} in the firewall; or run 'meshctl peer update {} --network gateways'",
                    target.endpoint.mesh.ip.to_string(), target.endpoint.mesh.port, key.peer));
  }
  const std::string firewall = fmt::format("allow TCP port {} from this host to {} in the firewall",
                                           target.endpoint.mesh.port, target.node);
  return fault({"network", probed_instance(result)},
               fmt::format("cannot connect to the agent on {}: {}", target.node, probe_error(result)),
               result.reason == ReasonCode::HostTimeout
                   ? firewall + ", and check that the host is up"
                   : fmt::format("start the agent on {}; if it is running, {}", target.node, firewall));
}

Finding handshake_failure(const ProbeResult& result, std::string_view interface) {
  const std::string& node = result.target.node;
  Place place{"tls", probed_instance(result)};
  if (result.reason == ReasonCode::HostTimeout)
    return fault(
        std::move(place),
        fmt::format("TCP connects, but the TLS handshake times out: the agent on {} is unresponsive, or the "
                    "path drops large packets (MTU black hole)",
                    node),
        fmt::format("restart the agent on {} if it is unresponsive; otherwise {}", node, mtu_fix(interface)));
  if (result.reason == ReasonCode::HostUnreachable)
    return fault(std::move(place),
                 fmt::format("the agent on {} closed the connection during the TLS handshake, as it does at "
                             "its descriptor limit: {}",
                             node, probe_error(result)),
                 fmt::format("run 'meshctl doctor' on {}", node));
  return fault(
      std::move(place), "the TLS handshake failed: " + probe_error(result),
      fmt::format("run 'meshctl doctor' here and on {}, and check the clock and certificate findings", node));
}

Finding request_failure(const ProbeResult& result) {
  const std::string& node = result.target.node;
  // An older agent evaluates policy for a plain connection, so its verdict says nothing about HTTP rules.
  if (result.unsupported)
    return warning(
        {"probe", probed_instance(result)},
        fmt::format("the agent on {} does not support probes; large packets and the application were not "
                    "tested",
                    node),
        fmt::format("upgrade meshd on {}", node));
  if (result.reason == ReasonCode::DeniedByIntention || result.reason == ReasonCode::DeniedByDefault)
    return fault({"policy", probed_instance(result)},
                 fmt::format("the policy on {} denies the connection ({})", node, enum_text(result.reason)),
                 model::is_peer_key(result.target.service)
                     ? "add an intention for this caller in the peer's cluster"
                     : "run 'meshctl rollout' to find the host whose policy is out of date");
  return fault({"agent", probed_instance(result)},
               fmt::format("the agent on {} did not accept the probe: {}", node, probe_error(result)),
               fmt::format("run 'meshctl doctor' on {}", node));
}

Finding payload_finding(const ProbeResult& result, std::string_view interface) {
  Place place{"payload", probed_instance(result)};
  constexpr std::size_t kKib = proxy::kProbePayloadBytes >> 10;
  if (result.step == ProbeStep::Done)
    return ok(std::move(place), fmt::format("the agents exchanged {} KiB in each direction", kKib));
  const std::string transfer = fmt::format(
      "a {} KiB transfer {} {}", kKib, result.step == ProbeStep::Upload ? "to" : "from", result.target.node);
  if (result.reason != ReasonCode::HostTimeout)
    return fault(std::move(place), fmt::format("{} failed: {}", transfer, probe_error(result)),
                 "retry; if it fails again, check for a firewall that resets connections");
  return fault(std::move(place),
               fmt::format("small packets arrive, but {} stalls: probably an MTU black hole", transfer),
               mtu_fix(interface));
}

// Replaces a namespace's alias with the address that the application knows. Returns whether there was one.
bool resolve_namespace_alias(proxy::ApplicationReport& report) {
  const auto alias = net::Address::parse(report.address);
  if (!alias.ok() || !net::is_namespace_alias(alias->ip)) return false;
  const std::string loopback = fmt::format("127.0.0.1:{} in its allocation or container", alias->port);
  if (const std::size_t at = report.text.find(report.address); at != std::string::npos)
    report.text.replace(at, report.address.size(), loopback);
  report.address = loopback;
  return true;
}

Finding application_finding(const ProbeResult& result, proxy::ApplicationReport report) {
  const bool in_namespace = resolve_namespace_alias(report);
  Place place{"application", probed_instance(result)};
  const std::string& node = result.target.node;
  const ReasonCode reason = model::reason_code_of(report.reason);
  const std::string cause = fmt::format("{} ({})", report.text, enum_text(reason));
  // By the text, because older agents report their own shortage as CONNECT_REFUSED.
  if (message_reports(report.text, ErrorCause::ResourceShortage))
    return fault({"agent", probed_instance(result)},
                 fmt::format("the agent on {} is out of resources, so the application was not tested: {}",
                             node, report.text),
                 fmt::format("run 'meshctl doctor' on {}", node));
  switch (reason) {
    case ReasonCode::Connected:
      return ok(std::move(place), "accepts connections at " + report.address);
    case ReasonCode::ConnectRefused:
      if (report.address.starts_with("unix:"))
        return fault(std::move(place), "the application's socket does not accept connections: " + cause,
                     fmt::format("start the application, or run 'meshctl doctor' on {}", node));
      return fault(std::move(place), "the application does not accept connections: " + cause,
                   fmt::format("start the application at {} on {}, or correct {}", report.address, node,
                               in_namespace ? "the port in its job, labels or service definition"
                                            : "address and port in its service definition"));
    case ReasonCode::ConnectTimeout:
      return fault(
          std::move(place), "the application did not accept the connection in time: " + cause,
          fmt::format("check whether it is overloaded, or a firewall on {} blocks {}", node, report.address));
    case ReasonCode::PeerUntrusted:
    case ReasonCode::HandshakeFailed:
      return fault(std::move(place), "TLS to the application failed: " + cause,
                   fmt::format("correct tls.name and tls.ca in the service definition on {}", node));
    default:
      return fault(std::move(place), cause,
                   fmt::format("check address and ports in the service definition on {}", node));
  }
}

}  // namespace

PathPlan plan_path(const proxy::ProxySnapshot& snapshot, const model::ExplainQuestion& question,
                   std::string_view only) {
  PathPlan plan{.findings = explain(snapshot, question).findings};
  if (model::is_principal_source(question.source)) {
    plan.findings.push_back(
        warning({"probe", question.source}, "not probed: a probe cannot act as a person",
                fmt::format("have them run 'meshctl forward {}'", shell_word(question.destination))));
    return plan;
  }
  const std::string own_node = model::node_source(snapshot.node_name);
  const bool foreign_node = model::is_node_source(question.source) && question.source != own_node;
  if (foreign_node || identity_for(snapshot, model::CallerName::parse(question.source)) == nullptr) {
    plan.findings.push_back(fault(
        {"probe", question.source}, "not probed: this host has no certificate for the source",
        fmt::format("run the command on a host of {}, or use the source {}", question.source, own_node)));
    plan.findings.back().cause = cause_name(ErrorCause::NoSourceCertificate);
    return plan;
  }
  const auto instance = proxy::about_instance(snapshot, question);
  if (instance && instance->finding.level == model::FindingLevel::Error) return plan;
  const proxy::ProxySnapshot& probed = instance ? instance->snapshot : snapshot;
  for (const model::RouteTarget& route : route_targets(probed, instance ? instance->question : question))
    add_probe_targets(probed, question.source, route, plan.targets);
  std::set<std::tuple<std::string, std::string, std::string>> seen;  // subsets may overlap
  std::erase_if(plan.targets, [&seen, only](const proxy::ProbeTarget& target) {
    if (!only.empty() && only != fmt::format("{}/{}", target.node, target.endpoint.instance_id)) return true;
    return !seen.emplace(target.node, target.endpoint.instance_id, target.port).second;
  });
  const auto known = find_endpoints(probed, question.destination);
  if (known != nullptr && !known->udp_ports.empty())
    plan.findings.push_back(ok({"probe", question.destination},
                               "UDP ports are not probed; 'meshctl doctor' lists dropped datagrams"));
  else if (plan.targets.empty() && first_error(plan.findings) == nullptr)
    plan.findings.push_back(warning({"probe", question.destination},
                                    "not probed: routes and policy select no instance",
                                    "see the route and policy steps above"));
  if (plan.targets.size() > kProbeTargetsMax) {
    plan.findings.push_back(
        ok({"probe", question.destination},
           fmt::format("probing the first {} of {} instance ports", kProbeTargetsMax, plan.targets.size())));
    plan.targets.resize(kProbeTargetsMax);
  }
  return plan;
}

Findings hop_findings(const ProbeResult& result, std::string_view interface) {
  if (result.step == ProbeStep::Connect && message_reports(result.text, ErrorCause::ResourceShortage))
    return {model::not_checked("network", probed_instance(result), result.text)};
  if (result.step == ProbeStep::Connect) return {connect_failure(result)};
  if (result.tunnel && result.tunnel->fault != proxy::TunnelFault::None) return {tunnel_failure(result)};
  const proxy::ProbeTarget& target = result.target;
  Findings out;
  if (!target.endpoint.local) {
    out.push_back(ok({"network", probed_instance(result)},
                     model::is_peer_key(target.service)
                         ? "opened a connection to the peer"
                         : "connected to the agent at " + target.endpoint.mesh.to_string()));
    if (result.step == ProbeStep::Handshake) return {out.front(), handshake_failure(result, interface)};
    out.push_back(ok({"tls", probed_instance(result)}, "mutual TLS succeeded as " + target.source));
  }
  if (!result.application) {
    out.push_back(request_failure(result));
    return out;
  }
  if (!target.endpoint.local) out.push_back(payload_finding(result, interface));
  out.push_back(application_finding(result, *result.application));
  if (auto protocol = protocol_finding(result)) out.push_back(std::move(*protocol));
  return out;
}

std::optional<Finding> protocol_finding(const ProbeResult& result) {
  if (!result.application || result.application->detected > UINT8_MAX) return std::nullopt;
  const std::string& declared = result.application->declared;
  const Place place{"protocol", probed_instance(result)};
  const auto redeclare = [&](std::string_view protocol) {
    return fmt::format(
        "set `protocol: {}` in the definition of {} on {} (or in its service-defaults), then run "
        "'meshctl reload' there",
        protocol, result.target.service, result.target.node);
  };
  const auto mismatch = [&](std::string_view behavior, std::string fix) {
    return fault(place, fmt::format("declared as {}, but the application {}", declared, behavior),
                 std::move(fix));
  };
  switch (static_cast<DetectedProtocol>(result.application->detected)) {
    case DetectedProtocol::Http1:
      return declared == "http" ? ok(place, "speaks HTTP/1, as declared")
                                : mismatch("speaks HTTP/1", redeclare("http"));
    case DetectedProtocol::Http2:
      return declared != "http"
                 ? ok(place, "speaks HTTP/2, as declared")
                 : mismatch("speaks only HTTP/2", redeclare("http2") + "; use grpc for a gRPC server");
    case DetectedProtocol::Tls:
      return mismatch("expects TLS", redeclare("tcp") + "; or set tls.name instead");
    case DetectedProtocol::Other:
      return mismatch("does not speak HTTP", redeclare("tcp"));
    case DetectedProtocol::NoResponse:
      return warning(place,
                     fmt::format("declared as {}, but the application does not respond to HTTP: it hangs, "
                                 "expects TLS or uses another protocol",
                                 declared),
                     "restart it if it hangs; if it does not serve plain HTTP, " + redeclare("tcp"));
    case DetectedProtocol::NotChecked:
      break;
  }
  return std::nullopt;
}

}  // namespace mesh::agent::doctor
