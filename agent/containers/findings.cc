#include "agent/containers/findings.h"

#include <fmt/ranges.h>
#include <net/if.h>

#include <algorithm>

#include "net/host/own_address.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::agent::containers {
namespace {

constexpr std::string_view kGuide = "see /usr/share/doc/meshd/docs/containers.md";

model::Finding sidecar_finding(const Container& container) {
  const doctor::Place place{"containers", container.name};
  if (const std::string& failure = attachment_failure(container); !failure.empty())
    return doctor::fault(place, "is not attached: " + failure, "see /usr/share/doc/meshd/docs/nomad.md");
  std::string text =
      fmt::format("calls as {}; is called on port {}", container.service.name, container.sidecar->bind_port);
  if (container.sidecar->transparent)
    text += "; is transparent, so other inbound ports are closed unless excluded";
  if (container.firewall.capture) text += "; captures registered addresses";
  return doctor::ok(place, std::move(text));
}

model::Finding container_finding(const Container& container) {
  if (container.sidecar) return sidecar_finding(container);
  const doctor::Place place{"containers", container.name};
  const model::ServiceDefinition& service = container.service;
  const Firewall& firewall = container.firewall;
  const std::string guide(firewall.scheduled ? "see /usr/share/doc/meshd/docs/kubernetes.md" : kGuide);
  if (!container.failure.empty())
    return doctor::fault(place, "is not in the mesh: " + container.failure, guide);
  if (!container.firewall_failure.empty())
    return doctor::fault(place, "has no capture and no closed ports: " + container.firewall_failure,
                         "install nftables, and check that the kernel has nf_tables");
  if (!container.steering_failure.empty())
    return doctor::warning(place, "cannot call mesh addresses: " + container.steering_failure,
                           "use upstream listeners, which do not need BPF");
  std::string text = "calls as " + service.name;
  if (service.netns.empty()) text += ", on the host's network";
  if (firewall.counted) {
    text += "; also accepts direct connections, and records them";
  } else if (firewall.scheduled && !firewall.closed) {
    text += "; has just joined, and closes its ports in a few seconds";
  } else if (firewall.closed) {
    text += "; accepts connections only through the mesh";
    if (!firewall.open_ports.empty())
      text += fmt::format(", except on port {}", fmt::join(firewall.open_ports, ", "));
  } else if (const auto ip = net::IpAddress::parse(service.address); ip.ok()) {
    text +=
        net::is_namespace_alias(*ip)
            ? "; is called on its own loopback"
            : fmt::format("; is called at {}, where direct connections bypass intentions", service.address);
  }
  if (firewall.capture) text += "; captures registered addresses";
  if (container.other_resolver) text += "; was started without --dns 127.128.0.53";
  return doctor::ok(place, std::move(text));
}

// Not an error: the ports are closed in order to refuse such connections, and only the operator knows the
// caller.
model::Finding direct_call_finding(const Container& pod) {
  const bool counted = pod.firewall.counted;
  return doctor::warning(
      {counted ? model::CheckName("exposure") : "closed ports", pod.name},
      fmt::format("{} direct connections {}", counted ? "would have refused" : "has refused",
                  pod.direct_calls),
      "if they are wanted, add the caller to the mesh, or the port to the pod's annotation mesh.open-ports");
}

// The address of the service if all of its local instances are outside the host's network, and unattached.
std::string unattached_address(const LocalState& local, const std::string& name) {
  std::string address;
  for (const auto& [id, service] : local.services()) {
    if (!model::same_name(service.instance.name, name)) continue;
    const auto ip = net::IpAddress::parse(service.instance.address);
    if (service.container || service.in_namespace || !service.instance.ingress.empty() || !ip.ok()) return {};
    if (ip->is_loopback() || ip->is_any() || net::is_assigned(*ip)) return {};
    address = service.instance.address;
  }
  return address;
}

}  // namespace

doctor::Findings container_findings(const State& state) {
  doctor::Findings out = state.findings;
  if (!state.config_failure.empty())
    out.push_back(doctor::fault({"containers", "meshd-netns"}, state.config_failure,
                                "see 'journalctl -u meshd-netns', then run 'meshctl reload'"));
  for (const auto& [path, failure] : state.engines)
    out.push_back(failure.empty() ? doctor::ok({"containers", path}, "the container engine responds")
                                  : doctor::fault({"containers", path}, "cannot list containers: " + failure,
                                                  "start the engine's socket, or correct container_engines"));
  for (const Container& container : state.containers) out.push_back(container_finding(container));
  for (const Container& pod : state.containers)
    if (!pod.direct_calls.empty()) out.push_back(direct_call_finding(pod));
  for (const Container& sidecar : state.sidecars) out.push_back(container_finding(sidecar));
  for (const auto& [name, failure] : state.unguarded) {
    const doctor::Place place{"containers", name};
    if (name.starts_with(kAllocationNamePrefix))
      out.push_back(doctor::fault(place, "has inbound ports that bypass intentions: " + failure,
                                  "restart meshd-netns"));
    else
      out.push_back(doctor::warning(place, "reaches its own loopback if it calls a mesh name: " + failure,
                                    std::string(kGuide)));
  }
  return out;
}

doctor::Findings unknown_engine_findings() {
  for (const char* bridge : {"docker0", "podman0", "podman1", "cni-podman0"})
    if (if_nametoindex(bridge) != 0)
      return {doctor::warning(
          {"containers", bridge},
          "a container that calls a mesh name reaches its own loopback, because container_engines is not set",
          std::string(kGuide))};
  return {};
}

// Not an error: the guard does cover a floating address, or a public one that NAT maps to this host.
doctor::Findings unguarded_address_findings(const LocalState& local) {
  doctor::Findings out;
  for (const auto& [id, service] : local.services()) {
    const model::ServiceInstance& instance = service.instance;
    if (instance.exposure == model::Exposure::Open || instance.address == local.node().address) continue;
    const auto ip = net::IpAddress::parse(instance.address);
    if (!ip.ok() || ip->is_loopback() || ip->is_any() || net::is_assigned(*ip)) continue;
    out.push_back(
        doctor::warning({"exposure", id},
                        fmt::format("exposure: {} does not cover {}, which is not an address of this host",
                                    enum_text(instance.exposure), instance.address),
                        fmt::format("if it is a container, use mesh.loopback; {}", kGuide)));
  }
  return out;
}

void explain_containers(const State& state, const LocalState& local, const std::string& source,
                        const std::string& destination, doctor::Findings& findings) {
  doctor::Findings added;
  bool source_in_container = false;
  bool source_steered = false;
  std::vector<Container> all(state.containers.begin(), state.containers.end());
  all.insert(all.end(), state.sidecars.begin(), state.sidecars.end());
  for (const Container& container : all) {
    const bool is_source = model::same_name(container.service.name, source);
    model::Finding finding = container_finding(container);
    const bool works = finding.level == model::FindingLevel::Ok;
    source_in_container |= is_source;
    source_steered |= is_source && works;
    if (is_source && (!works || container.firewall.scheduled)) {
      added.push_back(std::move(finding));
    } else if (is_source && container.other_resolver && container.service.upstreams.empty()) {
      added.push_back(doctor::warning({"containers", container.name},
                                      "resolves mesh names only if the engine's resolver forwards them",
                                      "start the container with --dns 127.128.0.53"));
    } else if (!container.failure.empty() && model::same_name(container.service.name, destination)) {
      finding.level = model::FindingLevel::Warning;  // other instances may serve
      added.push_back(std::move(finding));
    }
  }
  if (source_in_container && !source_steered)
    std::erase_if(findings, [](const model::Finding& finding) { return finding.check == "caller"; });
  if (const std::string address = unattached_address(local, source); !address.empty()) {
    std::erase_if(findings, [](const model::Finding& finding) {
      return finding.check == "caller" && finding.level != model::FindingLevel::Ok;
    });
    added.push_back(doctor::fault(
        {"caller", source},
        fmt::format("runs at {}, outside this host's network namespace, and cannot call the mesh", address),
        fmt::format("if it is a container, label it or set netns; {}", kGuide)));
  }
  findings.insert(findings.begin(), added.begin(), added.end());
}

}  // namespace mesh::agent::containers
