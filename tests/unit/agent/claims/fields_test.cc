// A new field of a registration fails here until it is classified. If it claims something, it also needs an
// example that shows the claim.
#include <sstream>

#include "agent/claims/claim_table.h"
#include "tests/unit/agent/claims/host.h"

namespace mesh::agent::claims_test {

struct FieldClasses {
  std::string claims;  // compared with their holders; a field that only files can set still needs its claim
  std::string authorized;  // need a permission or a host setting, and name nothing that others could take
  std::string free;        // affect only the service, are subject to intentions, or are messages listed here
};

const std::map<std::string_view, FieldClasses> kClasses{
    {"ServiceDefinition",
     {"address port direct_port socket_path port_ranges all_listeners",
      "id name exposure exposure_except exposure_scope netns library_mode",
      "tags tagged_addresses meta weights enable_tag_override ports process upstreams timeouts "
      "dialed_directly preserve_client_ip proxy_protocol limits ingress protocol check checks token tls http "
      "kind proxy "
      "connect udp_ports"}},
    {"ServiceAddress", {"address port", "", ""}},
    {"UdpPort", {"port", "", "mesh_port"}},
    {"ServicePort", {"port", "", "name protocol mesh_port is_default"}},
    {"ProcessMatch", {"unit units cgroup user", "", "exe"}},
    {"Upstream", {"bind", "", "name port_name datacenter socket peer"}},
    {"UpstreamSocket", {"", "", "mode user group"}},
    {"Ingress",
     {"bind gateway",
      "service port_name sni allow tls trusted_proxies certificates proxy_protocol_from client_limits "
      "tls_offload_from tls_offload_ports",
      ""}},
    {"ServiceTls", {"", "", "name ca"}},
    {"ServiceConnect", {"", "", "native sidecar"}},
    {"Sidecar", {"address port json", "name", "proxy tags meta"}},
    {"ServiceProxy", {"address port socket_path", "service", "service_id upstreams config json"}},
    {"ProxyUpstream", {"address port socket", "", "type name datacenter peer ns partition socket_mode"}},
    {"SidecarConfig",
     {"bind_address bind_port", "",
      "max_inbound_connections local_connect_timeout_ms local_request_timeout_ms local_idle_timeout_ms "
      "max_request_headers_kb"}},
    {"CheckDefinition",
     {"http tcp udp grpc h2ping listener socket_path",
      "check_id name service_id args container os_service alias_service alias_node",
      "notes status method header body disable_redirects tls_server_name tls_skip_verify ttl interval "
      "timeout success_before_passing failures_before_warning failures_before_critical deregister_after "
      "grpc_use_tls tcp_use_tls h2ping_use_tls flap"}},
    {"TextList", {"", "", "values"}},
    {"Flap", {"", "", "off falls within hold"}},
    {"Weights", {"", "", "passing warning"}},
    {"Timeouts", {"", "", "idle half_close tcp_user tcp_keepalive"}},
    {"ServiceLimits", {"", "", "max_connections"}},
    {"ServiceHttp",
     {"", "",
      "timeout try_timeout retries retry_on hedge idle_timeout max_message_bytes allow_overrides "
      "client_cert_header"}},
    {"Hedge", {"", "", "percentile after"}}};

bool lists(const std::string& names, std::string_view name) {
  return fmt::format(" {} ", names).find(fmt::format(" {} ", name)) != std::string::npos;
}

std::string unclassified(const MessageTable& table) {
  const auto found = kClasses.find(table.name);
  if (found == kClasses.end()) return fmt::format("{} ", table.name);
  std::string missing;
  for (const FieldRow& row : table.rows) {
    if (lists(found->second.authorized, row.name)) continue;
    if (!lists(found->second.claims, row.name) && !lists(found->second.free, row.name))
      missing += fmt::format("{}.{} ", table.name, row.name);
    if (row.element->message != nullptr) missing += unclassified(row.element->message());
  }
  return missing;
}

TEST_CASE("every field of a registration is classified") {
  EXPECT_EQ(unclassified(model::ServiceDefinition::table()), "");
}

// Each names port 4242 or the socket /claimed.sock, in that field only.
const std::map<std::string, std::string> kExamples{
    {"ServiceDefinition.port", "port: 4242"},
    {"ServiceDefinition.direct_port", "port: 1, direct_port: 4242"},
    {"ServiceDefinition.socket_path", "socket_path: /claimed.sock"},
    {"ServiceDefinition.port_ranges", "port: 1, process: {user: a}, port_ranges: [4000-5000]"},
    {"ServiceDefinition.all_listeners", "port: 1, process: {user: a}, all_listeners: true"},
    {"ServiceAddress.port", "tagged_addresses: {wan: {address: 127.0.0.1, port: 4242}}"},
    {"UdpPort.port", "udp_ports: [4242]"},
    {"ServicePort.port", "ports: [{name: a, port: 1}, {name: b, port: 4242}]"},
    {"Upstream.bind", "upstreams: [{name: a, bind: /claimed.sock}]"},
    {"Ingress.bind", "ingress: [{service: a, bind: '0.0.0.0:4242'}]"},
    {"Sidecar.port", "port: 1, connect: {sidecar_service: {port: 4242}}"},
    {"ServiceProxy.port", "port: 1, connect: {sidecar_service: {proxy: {local_service_port: 4242}}}"},
    {"ServiceProxy.socket_path",
     "connect: {sidecar_service: {proxy: {local_service_socket_path: /claimed.sock}}}"},
    {"ProxyUpstream.port",
     "connect: {sidecar_service: {proxy: {upstreams: [{destination_name: a, local_bind_port: 4242}]}}}"},
    {"ProxyUpstream.socket",
     "connect: {sidecar_service: {proxy: {upstreams: [{destination_name: a, local_bind_socket_path: "
     "/claimed.sock}]}}}"},
    {"SidecarConfig.bind_port", "port: 1, connect: {sidecar_service: {proxy: {config: {bind_port: 4242}}}}"},
    {"CheckDefinition.http", "check: {interval: 1s, http: 'http://localhost:4242/'}"},
    {"CheckDefinition.tcp", "check: {interval: 1s, tcp: 'localhost:4242'}"},
    {"CheckDefinition.udp", "check: {interval: 1s, udp: 'localhost:4242'}"},
    {"CheckDefinition.grpc", "check: {interval: 1s, grpc: 'localhost:4242'}"},
    {"CheckDefinition.h2ping", "check: {interval: 1s, h2ping: 'localhost:4242'}"},
    {"CheckDefinition.listener", "check: {interval: 1s, listener: /claimed.sock}"},
    {"CheckDefinition.socket_path", "check: {interval: 1s, http: 'http://a/', socket_path: /claimed.sock}"}};

// These qualify the port of another field, or name processes.
const std::string kWithoutExample = "address bind_address gateway json unit units cgroup user";

bool makes_claim(const std::string& fields) {
  Host host;
  host.view.local.configure_sidecars({.enabled = true});
  host.configure("web", fields);
  const ClaimTable table(host.view);
  const auto is_target = [](const Claim& claim) {
    return claim.port == 4242 && (claim.kind == Claim::Kind::Advertised || claim.kind == Claim::Kind::Check);
  };
  for (const auto& [id, check] : host.view.local.checks())
    if (is_target(claim_of(check.definition).value_or(Claim()))) return true;
  return std::ranges::any_of(claims_of(*host.view.local.services().find("web"), host.view), is_target) ||
         !table.rivals_of({Claim::Kind::Application, {}, 4242}).empty() ||
         !table.rivals_of({Claim::Kind::Listener, "/claimed.sock"}).empty();
}

TEST_CASE("every field that is classified as a claim makes one") {
  EXPECT_FALSE(makes_claim("port: 1"));
  std::string missing;
  for (const auto& [message, classes] : kClasses) {
    std::istringstream names(classes.claims);
    for (std::string name; names >> name;) {
      if (lists(kWithoutExample, name)) continue;
      const std::string field = fmt::format("{}.{}", message, name);
      if (!kExamples.contains(field) || !makes_claim(kExamples.at(field))) missing += field + " ";
    }
  }
  EXPECT_EQ(missing, "");
}

}  // namespace mesh::agent::claims_test
