#include "agent/containers/labels.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "agent/checks/target.h"
#include "agent/containers/firewall.h"
#include "base/text/time_text.h"
#include "model/names.h"
#include "net/mesh_range.h"
#include "net/socket/namespace_sockets.h"

namespace mesh::agent::containers {
namespace {

constexpr std::size_t kShortIdLength = 12;
constexpr std::size_t kContainerLabelBytesMax = 4096;
constexpr auto kKnownLabels = std::to_array<std::string_view>(
    {kServiceLabel, "mesh.port", "mesh.protocol", "mesh.tags", "mesh.upstreams", "mesh.check",
     "mesh.check.interval", "mesh.network", "mesh.loopback", "mesh.exposure", "mesh.open-ports",
     "mesh.capture", kPreserveClientIpLabel, kGuardLabel});

class LabelReader {
 public:
  LabelReader(const JsonValue& details, Container& container)
      : details_(details), container_(container), service_(container.service) {}

  Status read(const JsonValue& image, std::string_view cgroups) {
    const bool host_network = details_.string_at({"HostConfig", "NetworkMode"}) == "host";
    if (!host_network) service_.netns = details_.string_at({"NetworkSettings", "SandboxKey"});
    const Status listeners = read_listeners();  // first, so that an invalid container's ports are closed too
    MESH_TRY_STATUS(check_open_ports(image));
    MESH_TRY_STATUS(read_name(image));
    MESH_TRY_STATUS(listeners);
    MESH_TRY_STATUS(host_network ? read_cgroup(cgroups) : read_network());
    MESH_TRY_STATUS(read_check());
    MESH_TRY_STATUS(read_client_ip());
    MESH_TRY_STATUS(read_tags(image));
    const auto faults = model::service_definition_faults(service_);
    if (!faults.empty()) return error(Code::Invalid, "{}", fmt::join(faults, "; "));
    return {};
  }

  Status read_listeners() {
    MESH_TRY_STATUS(read_firewall());
    MESH_TRY_STATUS(check_labels());
    MESH_TRY_STATUS(read_port());
    return read_upstreams();
  }

 private:
  [[nodiscard]] std::string label(std::string_view key) const {
    return details_.string_at({"Config", "Labels", key});
  }

  // An unset variable in a Compose file must not turn a protection off.
  [[nodiscard]] bool is_blank(std::string_view key) const {
    return details_.at({"Config", "Labels", key}).string() == "";
  }

  [[nodiscard]] Error invalid(std::string_view key, std::string_view expected) const {
    return error(Code::Invalid, "label {}: expected {}, got {}", key, expected,
                 details_.at({"Config", "Labels", key}).describe());
  }

  // Containers inherit the labels of their image, whose author must not be able to choose an identity.
  Status read_name(const JsonValue& image) {
    if (!model::is_mesh_name(label(kServiceLabel)))
      return invalid(kServiceLabel, "a service name of letters, digits and hyphens");
    service_.name = label(kServiceLabel);
    service_.id = service_.name + "-" + details_.string_at("Id").substr(0, kShortIdLength);
    if (image.string_at({"Config", "Labels", kServiceLabel}) != service_.name) return {};
    return error(Code::Denied, "its image sets mesh.service; set that label only on the container");
  }

  // Tags select traffic, as in primary.db.service.mesh, so an image must not choose them either.
  Status read_tags(const JsonValue& image) {
    const std::string tags = label("mesh.tags");
    if (!tags.empty() && tags == image.string_at({"Config", "Labels", "mesh.tags"}))
      return error(Code::Denied,
                   "its image sets mesh.tags; give the container a different value, which may be empty");
    service_.tags = split_items(tags, ',');
    return {};
  }

  Status check_open_ports(const JsonValue& image) {
    const std::string ports = label("mesh.open-ports");
    if (ports.empty() || ports != image.string_at({"Config", "Labels", "mesh.open-ports"})) return {};
    container_.firewall.open_ports.clear();
    return error(Code::Denied,
                 "its image sets mesh.open-ports; give the container a different value, which may be empty");
  }

  [[nodiscard]] Status check_labels() const {
    for (const auto& [key, value] : details_.at({"Config", "Labels"}).members()) {
      if (!key.starts_with("mesh.")) continue;
      if (std::find(kKnownLabels.begin(), kKnownLabels.end(), key) == kKnownLabels.end())
        return error(Code::Invalid, "unknown label {:?}; the labels are {}",
                     key.substr(0, model::kDnsLabelMax), fmt::join(kKnownLabels, ", "));
      if (const auto problem = model::text_fault(label(key), kContainerLabelBytesMax); !problem.empty())
        return error(Code::Invalid, "label {} {}", key, problem);
    }
    return {};
  }

  [[nodiscard]] Result<bool> switch_label(std::string_view key) const {
    const std::string value = model::fold_name(label(key));
    if (value.empty() || value == "true" || value == "false") return value == "true";
    return invalid(key, "true or false");
  }

  Status read_firewall() {
    Firewall& firewall = container_.firewall;
    const std::string exposure = model::fold_name(label("mesh.exposure"));
    firewall.closed = is_blank("mesh.exposure") || (!exposure.empty() && exposure != "open");
    if (firewall.closed && exposure != "mesh") return invalid("mesh.exposure", "mesh or open");
    auto ports = parse_open_ports(label("mesh.open-ports"));
    if (!ports.ok()) return invalid("mesh.open-ports", ports.error().message);
    firewall.open_ports = std::move(*ports);
    if (!firewall.closed && !firewall.open_ports.empty())
      return error(Code::Invalid, "label mesh.open-ports requires mesh.exposure=mesh");
    if (is_blank("mesh.capture")) return invalid("mesh.capture", "true or false");
    MESH_TRY(capture, switch_label("mesh.capture"));
    firewall.capture = capture;
    return {};
  }

  Status read_client_ip() {
    if (is_blank(kPreserveClientIpLabel)) return invalid(kPreserveClientIpLabel, "true or false");
    MESH_TRY(preserves, switch_label(kPreserveClientIpLabel));
    if (!label(kPreserveClientIpLabel).empty()) service_.preserve_client_ip = preserves;
    return {};
  }

  Status read_port() {
    if (!label("mesh.port").empty()) {
      const auto port = net::parse_port(label("mesh.port"));
      if (!port.ok() || *port == 0) return invalid("mesh.port", "a port from 1 to 65535");
      service_.port = *port;
    }
    if (label("mesh.protocol").empty()) return {};
    const auto protocol = parse_protocol(label("mesh.protocol"));
    if (!protocol) return invalid("mesh.protocol", "tcp, http, http2 or grpc");
    service_.protocol = *protocol;
    return {};
  }

  Status read_upstreams() {
    for (const std::string& item : split_items(label("mesh.upstreams"), ',')) {
      const auto parts = split_items(item, ':');
      if (parts.size() != 2 || !net::parse_port(parts[1]).ok())
        return invalid("mesh.upstreams", "a list such as db:5432,cache:6379");
      model::Upstream& upstream = service_.upstreams.emplace_back();
      upstream.name = parts[0];
      upstream.bind = "127.0.0.1:" + parts[1];
    }
    return {};
  }

  // Requiring the container's ID in the path rules out a shared cgroup and a reused PID.
  Status read_cgroup(std::string_view cgroups) {
    if (container_.firewall.is_needed())
      return error(Code::Unsupported,
                   "mesh.exposure and mesh.capture cannot apply on the host's network; use a bridge");
    constexpr std::string_view kUnified = "0::/";
    for (const std::string& line : split_items(cgroups, '\n')) {
      const auto id = line.find(details_.string_at("Id"), kUnified.size());
      if (!line.starts_with(kUnified) || id == std::string::npos) continue;
      service_.process.cgroup = line.substr(0, line.find('/', id)).substr(kUnified.size());
      return {};
    }
    return error(Code::Unsupported, "it uses the host's network without a dedicated cgroup v2; use a bridge");
  }

  Status read_network() {
    if (service_.netns.empty())
      return error(Code::Unsupported,
                   "the engine reports no network namespace for it; connect it to a bridge, or label the "
                   "container whose network it shares");
    MESH_TRY(loopback, switch_label("mesh.loopback"));
    const std::string wanted = label("mesh.network");
    for (const auto& [name, network] : details_.at({"NetworkSettings", "Networks"}).members())
      for (const std::string_view family : {"IPAddress", "GlobalIPv6Address"})
        if (container_.ip.empty() && (wanted.empty() || wanted == name))
          container_.ip = network.string_at(family);
    if (loopback || service_.port == 0) return {};
    service_.address = container_.ip;
    if (service_.address.empty() && !wanted.empty())
      return invalid("mesh.network", "a network in which the container has an address");
    if (!container_.firewall.closed) return {};
    // The agent then connects from inside the namespace.
    container_.dial_address = std::exchange(service_.address, {});
    if (container_.dial_address.find(':') == std::string::npos) return {};
    return error(Code::Unsupported, "mesh.exposure=mesh needs an IPv4 address, or mesh.loopback=true");
  }

  Status read_check() {
    const std::string kind = label("mesh.check");
    if (kind == "none" || (kind.empty() && service_.port == 0)) return {};
    if (service_.port == 0) return error(Code::Invalid, "label mesh.check requires mesh.port");
    MESH_TRY(ip, net::IpAddress::parse(service_.address.empty() ? "127.0.0.1" : service_.address));
    const std::string target = net::Address{ip, service_.port}.to_string();
    model::CheckDefinition& check = service_.check.emplace();
    if (kind.starts_with('/')) {
      check.http = "http://" + target + kind;
      check.disable_redirects = true;  // a container must not direct the agent to the host's own ports
    } else if (kind == "grpc") {
      check.grpc = target;
    } else if (kind.empty() || kind == "tcp") {
      check.tcp = target;
    } else {
      return invalid("mesh.check", "tcp, grpc, none or an HTTP path such as /health");
    }
    const std::string written = label("mesh.check.interval");
    const auto interval = parse_duration(written.empty() ? "5s" : written);
    if (!interval) return invalid("mesh.check.interval", "a duration such as 10s");
    check.interval = *interval;
    return {};
  }

  const JsonValue& details_;
  Container& container_;
  model::ServiceDefinition& service_;
};

Result<bool> names_loopback(const std::string& host) {
  if (host.empty() || host == "127.0.0.1" || model::same_name(host, "localhost")) return true;
  const auto ip = net::IpAddress::parse(host);
  if (!ip.ok() || !(ip->is_loopback() || ip->is_any())) return false;
  return error(Code::Unsupported, "{} cannot be reached in a network namespace; use 127.0.0.1", host);
}

// Replaces the HOST:PORT that starts at `begin`, and returns the old text if it did.
Result<std::string> redirect_authority(std::string& target, std::size_t begin, const net::HostPort& parsed,
                                       const net::IpAddress& alias) {
  MESH_TRY(loopback, names_loopback(parsed.host));
  if (!loopback) return std::string();
  const std::size_t end = std::min(target.size(), target.find_first_of("/?#", begin));
  std::string previous = target.substr(begin, end - begin);
  target.replace(begin, end - begin, net::Address{alias, parsed.port}.to_string());
  return previous;
}

Status redirect_check(model::CheckDefinition& check, const net::IpAddress& alias) {
  for (std::string* target : {&check.tcp, &check.grpc, &check.h2ping, &check.udp}) {
    if (target->empty()) continue;
    MESH_TRY(parsed, parse_host_port(target->substr(0, target->find('/'))));
    MESH_TRY(previous, redirect_authority(*target, 0, parsed, alias));
    if (target == &check.udp && !previous.empty())
      return error(Code::Unsupported, "a udp check cannot reach a namespace's loopback; use its address");
  }
  if (check.http.empty()) return {};
  const std::size_t authority = check.http.find("//") + 2;
  const std::size_t at = check.http.rfind('@', check.http.find_first_of("/?#", authority));
  const std::size_t host = at == std::string::npos ? authority : at + 1;  // after user:password@
  MESH_TRY(url, parse_check_url(check.http.substr(0, authority) + check.http.substr(host)));
  MESH_TRY(previous, redirect_authority(check.http, host, {url.host, url.port}, alias));
  const auto is_host = [](const auto& header) { return model::same_name(header.first, "Host"); };
  if (!previous.empty() && std::none_of(check.header.begin(), check.header.end(), is_host))
    check.header["Host"] = {{previous}};
  return {};
}

}  // namespace

std::vector<std::string> split_items(std::string_view text, char separator) {
  std::vector<std::string> items;
  while (!text.empty()) {
    const std::string_view item = text.substr(0, text.find(separator));
    text.remove_prefix(std::min(text.size(), item.size() + 1));
    if (const auto first = item.find_first_not_of(' '); first != std::string_view::npos)
      items.emplace_back(item.substr(first, item.find_last_not_of(' ') + 1 - first));
  }
  return items;
}

std::optional<model::Protocol> parse_protocol(std::string_view text) {
  using model::Protocol;
  for (const Protocol protocol : {Protocol::Tcp, Protocol::Http, Protocol::Http2, Protocol::Grpc})
    if (model::same_name(enum_text(protocol), text)) return protocol;
  return std::nullopt;
}

Container labelled_container(const JsonValue& details, const JsonValue& image, std::string_view cgroups) {
  std::string name = details.string_at("Name");
  if (name.starts_with('/')) name.erase(0, 1);
  Container container;
  container.name = "container " + name;
  container.service.meta["container"] = name;
  const Status valid = LabelReader(details, container).read(image, cgroups);
  if (!valid.ok()) container.failure = valid.error().message;
  const JsonList resolvers = details.at({"HostConfig", "Dns"}).items();
  container.other_resolver = resolvers.empty() || resolvers[0].string() != net::kMeshDnsAddress.to_string();
  return container;
}

// Nomad's Podman driver sets the label only if it is configured to.
bool is_nomad_task(const JsonValue& details) {
  const auto names_allocation = [](const JsonValue& variable) {
    return variable.string().value_or("").starts_with("NOMAD_ALLOC_ID=");
  };
  return !details.at({"Config", "Labels", "com.hashicorp.nomad.alloc_id"}).is_null() ||
         std::ranges::any_of(details.at({"Config", "Env"}).items(), names_allocation);
}

Container announced_container(const JsonValue& labels) {
  const JsonValue details(JsonMembers{{"Config", JsonValue(JsonMembers{{"Labels", labels}})}});
  Container container;
  (void)LabelReader(details, container).read_listeners();  // the inspection reports any error
  return container;
}

JsonValue image_summary(const JsonValue& image) {
  JsonMembers labels;
  for (const std::string_view key :
       {kServiceLabel, std::string_view("mesh.tags"), std::string_view("mesh.open-ports")})
    labels.emplace_back(key, JsonValue(image.string_at({"Config", "Labels", key})));
  return JsonValue(JsonMembers{{"Config", JsonValue(JsonMembers{{"Labels", JsonValue(std::move(labels))}})}});
}

std::optional<model::CheckDefinition> engine_check(const JsonValue& details) {
  const bool paused = details.at({"State", "Paused"}).boolean().value_or(false);
  std::string health = details.string_at({"State", "Health", "Status"});
  if (health.empty()) health = details.string_at({"State", "Healthcheck", "Status"});  // before Podman 4.3
  if (!paused && health != "starting" && health != "healthy" && health != "unhealthy") return std::nullopt;
  return reported_check(
      "Container health", !paused && health == "healthy",
      paused ? "the container is paused" : "the container's HEALTHCHECK reports: " + health);
}

model::CheckDefinition reported_check(std::string name, bool healthy, std::string reason) {
  model::CheckDefinition check;
  check.name = std::move(name);
  check.ttl = hours(24 * 365 * 20);
  check.status = healthy ? model::CheckStatus::Passing : model::CheckStatus::Critical;
  check.notes = std::move(reason);
  return check;
}

void add_engine_check(model::ServiceDefinition& service, model::CheckDefinition check) {
  if (service.check) service.check->check_id = model::checks_of(service).front().check_id;
  check.check_id = std::string(kEngineCheckPrefix) + service.id;
  service.checks.push_back(std::move(check));
}

std::vector<std::string> network_resolvers(const JsonValue& details, const JsonValue& networks) {
  std::vector<std::string> resolvers;
  for (const JsonValue& network : networks.items()) {
    if (!network.at("dns_enabled").boolean().value_or(false)) continue;
    const JsonValue& joined = details.at({"NetworkSettings", "Networks", network.string_at("name")});
    std::string gateway = joined.string_at("Gateway");
    if (gateway.empty()) gateway = joined.string_at("IPv6Gateway");
    if (!gateway.empty()) resolvers.push_back(std::move(gateway));
  }
  return resolvers;
}

Result<bool> redirect_loopback(model::ServiceDefinition& service) {
  const model::ServiceDefinition original = service;
  const net::IpAddress alias = net::namespace_alias(service.id);
  MESH_TRY(loopback, names_loopback(service.address));
  if (loopback && (service.port != 0 || !service.ports.empty() || service.all_listeners))
    service.address = alias.to_string();
  if (service.check) MESH_TRY_STATUS(redirect_check(*service.check, alias));
  for (model::CheckDefinition& check : service.checks) MESH_TRY_STATUS(redirect_check(check, alias));
  return service != original;
}

}  // namespace mesh::agent::containers
