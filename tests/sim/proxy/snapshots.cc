#include "tests/sim/proxy/snapshots.h"

#include <array>

#include "model/identity/spiffe.h"
#include "model/openapi/contract.h"
#include "model/openapi/import.h"
#include "net/crypto/crypto.h"
#include "net/tls/identity.h"
#include "tests/unit/agent/proxy/tables.h"

namespace mesh::proxy_sim {
namespace {

using proxy::table_of;

constexpr const char* kTrustDomain = "5ad1e7c2-6a1c-4c0e-9a3e-0d6f0f1f8a01.mesh";
constexpr const char* kDatacenter = "dc1";

constexpr std::string_view kContract = R"(
openapi: 3.1.0
info: {title: api, version: '1'}
paths:
  /{id}:
    parameters: [{name: id, in: path, required: true, schema: {type: string}}]
    get: {}
    put: {requestBody: {content: {application/json: {schema: {type: object}}}}}
    post: {requestBody: {content: {application/json: {schema: {type: object}}}}}
)";

template <class T>
std::shared_ptr<const T> shared(T value) {
  return std::make_shared<const T>(std::move(value));
}

std::string node_id(std::size_t host) { return fmt::format("0c7a7b52-9f2f-4b6e-8f10-3f6f58b5a00{}", host); }

// What every run shares, because it is expensive to create.
struct Constants {
  Constants();

  std::array<std::shared_ptr<const proxy::Identities>, kHostsMax> identities;
  std::shared_ptr<const proxy::ContractTable> contracts;
  std::shared_ptr<const model::IntentionRules> allow;
  std::shared_ptr<const model::IntentionRules> deny;
};

std::shared_ptr<const model::IntentionRules> rules_with(model::IntentionAction action) {
  model::Intention row;
  row.id = "web-api";
  row.source = "web";
  row.destination = "api";
  row.action = action;
  return std::make_shared<const model::IntentionRules>(std::vector<const model::Intention*>{&row},
                                                       model::IntentionAction::Allow);
}

Constants::Constants()
    : allow(rules_with(model::IntentionAction::Allow)), deny(rules_with(model::IntentionAction::Deny)) {
  const net::Validity validity{WallTime(seconds(1'700'000'000)), WallTime(seconds(4'000'000'000))};
  const auto root = net::Signer::make_root({"simulation", kTrustDomain, validity}).value();
  const auto signer = net::Signer::from_pem(root.certificate_pem, root.key_pem).value();
  const Bytes key = net::make_key_pem();
  const Bytes public_key = net::read_csr(net::make_csr(key).value()).value().public_key;
  const auto trust = net::TrustBundle::from_pem({root.certificate_pem}).value();
  char serial = 0;
  for (std::size_t host = 0; host < kHostsMax; ++host) {
    proxy::Identities all;
    all.trust = trust;
    for (const char* service : {"web", "api", "shadow"}) {
      const model::SpiffeId id{model::SpiffeId::Kind::Service, kTrustDomain, kDatacenter, service};
      const std::vector names{model::service_sni(service, kDatacenter, kTrustDomain),
                              model::node_dns_name(node_id(host), kDatacenter, kTrustDomain)};
      const Bytes leaf =
          signer.sign_leaf({public_key, id.uri(), names, Bytes(1, ++serial), validity}).value();
      all.services[service] = net::TlsIdentity::from_pem(leaf, key).value();
    }
    identities[host] = shared(std::move(all));
  }
  const auto imported = model::openapi::import_document("api", kContract, {}).value();
  contracts = shared(
      proxy::ContractTable{{"api", model::openapi::Contract::compile(imported.contract.data).value()}});
}

model::Protocol declared_protocol(const Scenario& scenario) {
  constexpr std::array kProtocols{model::Protocol::Http, model::Protocol::Http2, model::Protocol::Grpc,
                                  model::Protocol::Tcp};
  return kProtocols[static_cast<std::size_t>(scenario.protocol)];
}

// ---- the destinations ----

proxy::LocalInstance local_instance(const Scenario& scenario, std::string id, std::string service,
                                    std::uint16_t port) {
  return {.id = std::move(id),
          .service = std::move(service),
          .dial = {{"main", to_address({kLoopback, port})}},
          .main_port = "main",
          .protocols = {{"main", declared_protocol(scenario)}}};
}

proxy::LocalInstances local_instances(const Scenario& scenario, std::size_t host) {
  const Settings& settings = scenario.settings;
  proxy::LocalInstances all;
  for (std::size_t number = 0; number < scenario.instances.size(); ++number) {
    if (scenario.instances[number] != host) continue;
    auto& instance = all[instance_id(number)] =
        local_instance(scenario, instance_id(number), "api", instance_port(number));
    instance.has_authorizer = settings.has_authorizer;
    instance.limits = {.connections_max = settings.instance_connections_max,
                       .connect_timeout = settings.instance_connect_timeout,
                       .request_timeout = settings.instance_request_timeout,
                       .idle_timeout = settings.instance_idle_timeout};
  }
  if (settings.mirrors && host == scenario.hosts - 1)
    all["shadow"] = local_instance(scenario, "shadow", "shadow", kMirrorPort);
  return all;
}

model::ExtAuthz authorizer() {
  model::ExtAuthz settings;
  model::AuthorizerTarget& target = settings.http_service.emplace().target;
  target.uri = fmt::format("127.0.0.1:{}", kAuthorizerPort);
  target.timeout = seconds(5);
  return settings;
}

// ---- the source ----

std::shared_ptr<const proxy::ChainTable> chains(const Settings& settings) {
  model::Catalog catalog;
  const auto add = [&catalog](const model::ConfigEntry& entry) {
    CHECK(catalog.change({model::kTableConfig, model::config_key(entry.kind, "api"), encode(entry)}, 1).ok());
  };
  model::RouteDestination filters;
  if (settings.injected_delay != Duration{})
    filters.fault.delay.emplace().fixed_delay = settings.injected_delay;
  if (settings.collects_bodies) filters.openapi = {.name = "api", .mode = model::ContractMode::Audit};
  if (settings.mirrors) filters.request_mirror.service = "shadow";
  filters.max_request_bytes = settings.request_bytes_max;
  if (filters != model::RouteDestination{}) {
    model::ConfigEntry router{.kind = model::ConfigKind::ServiceRouter, .name = "api"};
    router.routes.emplace_back().destination = filters;
    add(router);
  }
  if (settings.sticky) {
    model::ConfigEntry resolver{.kind = model::ConfigKind::ServiceResolver, .name = "api"};
    resolver.load_balancer.policy = model::Balancer::Maglev;
    resolver.load_balancer.hash_policies.push_back({.field = "header", .field_value = "x-user"});
    add(resolver);
  }
  const auto chain = model::RouteChain::compile(catalog, "api").value();
  return chain == nullptr ? table_of<proxy::ChainTable>({}) : table_of<proxy::ChainTable>({{"api", chain}});
}

model::UpstreamConfig circuit_breaker(const Settings& settings) {
  model::UpstreamConfig config;
  model::UpstreamSettings& api = config.overrides.emplace_back();
  api.name = "api";
  model::UpstreamLimits& limits = api.limits.emplace();
  if (settings.requests_max != 0)
    limits.max_connections = limits.max_concurrent_requests = settings.requests_max;
  if (settings.pending_max != 0) limits.max_pending_requests = settings.pending_max;
  return config;
}

proxy::MeshEndpoint endpoint(std::string instance, std::size_t host) {
  return {.node_id = model::NodeId(node_id(host)),
          .instance_id = std::move(instance),
          .mesh = to_address(mesh_address(host)),
          .healthy = true,
          .local = host == 0};
}

proxy::ServiceEndpoints service(const Scenario& scenario, std::string name,
                                std::vector<proxy::MeshEndpoint> endpoints) {
  proxy::ServiceEndpoints out{.service = std::move(name), .ports = {{"main", std::move(endpoints)}}};
  if (scenario.protocol != Protocol::Tcp) out.http_ports = {"main"};
  if (scenario.protocol == Protocol::Grpc) out.grpc_ports = {"main"};
  return out;
}

std::shared_ptr<const proxy::EndpointTable> endpoints(const Scenario& scenario, Time now) {
  std::vector<proxy::MeshEndpoint> list;
  for (std::size_t number = 0; number < scenario.instances.size(); ++number)
    list.emplace_back(endpoint(instance_id(number), scenario.instances[number])).healthy =
        !scenario.has_trouble(Trouble::Kind::Unhealthy, number, now);
  const Settings& settings = scenario.settings;
  model::ServiceHttp http{.timeout = settings.timeout,
                          .try_timeout = settings.try_timeout,
                          .retries = settings.retries,
                          .hedge = {.after = settings.hedge_after},
                          .idle_timeout = settings.idle_timeout,
                          .allow_overrides = settings.allows_overrides};
  for (const std::uint32_t status : settings.retry_on) http.retry_on.push_back(status);
  proxy::ServiceEndpoints api = service(scenario, "api", std::move(list));
  api.http = shared(std::move(http));
  proxy::EndpointTable table;
  table.set("api", shared(std::move(api)));
  if (settings.mirrors)
    table.set("shadow", shared(service(scenario, "shadow", {endpoint("shadow", scenario.hosts - 1)})));
  return shared(std::move(table));
}

const Constants& constants() {
  static const Constants all;
  return all;
}

}  // namespace

net::Address to_address(SocketAddress address) { return {net::IpAddress::v4(address.ip), address.port}; }

std::string instance_id(std::size_t instance) { return fmt::format("api-{}", instance); }

void prepare_snapshots() { (void)constants(); }

proxy::ProxySnapshot make_snapshot(const Scenario& scenario, std::size_t host) {
  const Settings& settings = scenario.settings;
  proxy::ProxySnapshot snapshot;
  snapshot.datacenter = kDatacenter;
  snapshot.trust_domain = kTrustDomain;
  snapshot.node_id = model::NodeId(node_id(host));
  snapshot.node_name = fmt::format("host-{}", host);
  snapshot.identities = constants().identities.at(host);
  snapshot.instances = shared(local_instances(scenario, host));
  if (settings.has_authorizer)
    snapshot.authorizers = table_of<proxy::AuthorizerTable>({{"api", shared(authorizer())}});
  if (host != 0) return snapshot;
  const proxy::Route route{proxy::ServiceName::local("api"), "main", declared_protocol(scenario)};
  snapshot.routes = table_of<proxy::RouteTable>({{to_address({kLoopback, kOutboundPort}), route}});
  snapshot.processes = shared(proxy::ProcessRules(std::vector<proxy::ProcessRule>{{"web", kClientUid}}));
  snapshot.chains = chains(settings);
  snapshot.contracts = constants().contracts;
  if (settings.requests_max != 0 || settings.pending_max != 0)
    snapshot.upstreams = table_of<proxy::UpstreamTable>({{"web", shared(circuit_breaker(settings))}});
  return snapshot;
}

void update_snapshot(proxy::ProxySnapshot& snapshot, const Scenario& scenario, std::size_t host, Time now) {
  snapshot.rules = scenario.has_trouble(Trouble::Kind::Denied, 0, now) ? constants().deny : constants().allow;
  if (host == 0) snapshot.endpoints = endpoints(scenario, now);
}

}  // namespace mesh::proxy_sim
