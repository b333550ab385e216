#include "daemon/agent_services.h"

#include <unistd.h>

#include "agent/callers/caller_watch.h"
#include "agent/capture/refusing_writer.h"
#include "agent/doctor/proxy_protocol.h"
#include "agent/doctor/reverted_servers.h"
#include "agent/doctor/service_tls.h"
#include "agent/identity/person_certificates.h"
#include "agent/library/access.h"
#include "agent/library/grpc_server.h"
#include "agent/library/workload_api.h"
#include "agent/proxy/telemetry/metrics.h"
#include "agent/proxy_config/api_contracts.h"
#include "agent/proxy_config/credential_source.h"
#include "agent/proxy_config/dev_listeners.h"
#include "agent/proxy_config/direct_ports.h"
#include "agent/proxy_config/gateway_keys.h"
#include "agent/proxy_config/login_source.h"
#include "agent/proxy_config/outside_names.h"
#include "agent/reports/api_traffic_reports.h"
#include "agent/reports/canary_reports.h"
#include "agent/reports/flow_history.h"
#include "agent/reports/quota_reports.h"
#include "agent/reports/rate_reports.h"
#include "agent/reports/trace_exporter.h"
#include "agent/reports/traffic_reports.h"
#include "agent/xds/xds_service.h"
#include "daemon/federation_part.h"
#include "daemon/host_config.h"
#include "daemon/process/burst_memory.h"
#include "daemon/steer/client/direct_watch.h"

namespace mesh::daemon {
namespace {

// The part of a drain that is reserved for outbound calls. It must equal proxy::kYoungDrainMax.
constexpr Duration kLastCallsTime = seconds(2);
constexpr Duration kLastCallsGrace = seconds(1);  // past the deadline, for calls that began just before it
constexpr Duration kLastSpansTimeMax = milliseconds(1500);

// Supplies the DNS domains of mesh names. A reload changes only the alternative ones.
class MeshDomains final : public agent::SnapshotSource {
 public:
  explicit MeshDomains(const model::Config& config) : domains_{config.domain} { reload(config); }

  void reload(const model::Config& config) override {
    domains_.resize(1);
    domains_.insert(domains_.end(), config.dns.alt_domains.begin(), config.dns.alt_domains.end());
    for (std::string& name : domains_)
      name = model::fold_name(name.substr(0, name.find_last_not_of('.') + 1));
  }
  void contribute(agent::ProxyFeedInput& input, proxy::SourcedParts&) const override {
    input.domains = domains_;
  }

 private:
  std::vector<std::string> domains_;
};

// Removes metric series that are no longer used.
class SeriesExpiry final : public agent::AgentService {
 public:
  SeriesExpiry(net::Loop& loop, MetricRegistry& metrics, const proxy::Proxy& proxy)
      : timer_(loop, [this, &metrics, &proxy] {
          metrics.expire();
          proxy.forget_metric_handles();
          timer_.start_after(proxy::kSeriesExpiry);
        }) {
    timer_.start_after(proxy::kSeriesExpiry);
  }

 private:
  net::Timer timer_;
};

}  // namespace

AgentServices::AgentServices(net::Loop& loop, const agent::NodeRecord& node)
    : loop_(loop),
      builder_(loop, {node.datacenter, agent::trust_domain_of(node), [this](proxy::ProxySnapshotPtr next) {
                        if (grpc_ != nullptr) grpc_->publish(next);
                        data_plane_->proxy->publish(std::move(next));
                      }}) {}

template <class Service, class... Args>
Service& AgentServices::add(Args&&... args) {
  auto& service =
      static_cast<Service&>(*services_.emplace_back(std::make_unique<Service>(std::forward<Args>(args)...)));
  if constexpr (std::is_base_of_v<agent::SnapshotSource, Service>) builder_.add(service);
  return service;
}

Status AgentServices::open(Options options, net::HandshakePool& pool, MetricRegistry& metrics,
                           net::RpcChannel& servers, Rng rng) {
  const model::Config& config = options.config;
  MESH_TRY_STATUS(data_plane_->open(config, pool, metrics));
  MESH_TRY(host, agent::KernelHostView::open());
  proxy::Proxy& proxy = *data_plane_->proxy;
  proxy.take_over(std::move(options.handed));
  if (!options.dev) proxy.await_udp();
  const auto publish = [this] { builder_.publish(); };

  // CallerWatch must not see the instances that GatewayKeys adds to the view. The sources after it must.
  auto& callers = add<agent::CallerWatch>(loop_, std::move(host), metrics, publish);
  callers_ = &callers;
  if (options.dev) callers.disable_inference();
  if (!options.dev) callers.report_addresses(std::move(options.on_addresses));
  if (!options.dev && !infers_ipv6_listeners(config)) callers.require_rule_for_ipv6();
  auto& keys = add<agent::GatewayKeys>(loop_, servers, config.data_dir, [this] { builder_.refresh(); });
  add<agent::LoginSource>(keys);
  add<agent::OutsideNames>(loop_, metrics, publish, std::move(options.on_host_names));
  add<agent::CredentialSource>(loop_, metrics, rng.fork(), builder_)
      .share_refreshes(loop_, servers, rng.fork());
  add<agent::ApiContracts>(loop_, publish);
  add<MeshDomains>(config);
  if (config.ports.forward != model::kPortOff)
    people_ = &add<agent::PersonCertificates>(loop_, servers, rng.fork(), publish);
  add<agent::DirectPorts>(loop_, proxy, std::move(options.on_direct_ports));
  traces_ = &add<agent::TraceExporter>(loop_, metrics, config.node, rng.fork());
  traces_->reload(config);
  add<agent::doctor::ProxyMismatchCheck>(proxy.failures(), metrics);
  add<agent::doctor::RevertedServersCheck>();
  add<SeriesExpiry>(loop_, metrics, proxy);
  if (options.dev) {
    add<agent::DevListeners>(geteuid() == 0);
    (void)EgressLog(metrics);  // every agent lists the same metrics
  } else {
    steering_ = &add<SteeringService>(loop_, metrics, config, proxy, data_plane_->datagrams, builder_,
                                      std::move(options.dns));
    if (steering_->uses_helper()) add<agent::RefusingWriter>(loop_, proxy, config.run_dir);
  }
  add<agent::CanaryReports>(loop_, servers, [&proxy] { return proxy.take_canary_report(); });
  add<BurstMemory>(loop_, proxy, config.buffer_mib, metrics);
  add_caller_record(config, metrics, servers, callers);
  add_traffic_reports(config, metrics, servers);
  add<agent::RateReports>(loop_, servers, proxy.cluster_rates(), metrics);
  federation_ = &add<FederationPart>(loop_, servers, metrics, config, std::move(options.on_peer_connection),
                                     rng.fork());
  MESH_TRY_STATUS(open_library_mode(config, metrics, servers, rng.fork()));

  on_identities_ = std::move(options.on_identities);
  const auto on_change = [this](const agent::IdentitiesPtr& identities) {
    on_identities_(*identities);
    federation_->set_identity(identities->node);
    builder_.publish();
  };
  const bool server = options.node.record.kind == model::JoinKind::Server;
  agent::CertificateKeeper::Options certificates{.files = std::move(options.files),
                                                 .node = std::move(options.node),
                                                 .on_change = on_change,
                                                 .on_servers = std::move(options.on_servers),
                                                 .own_server = server,
                                                 .grace = config.tls_grace};
  keeper_ = &add<agent::CertificateKeeper>(loop_, servers, metrics, rng, std::move(certificates));
  on_change(keeper_->identities());
  for (LoopThread& worker : data_plane_->workers) worker.start();
  return {};
}

Status AgentServices::open_library_mode(const model::Config& config, MetricRegistry& metrics,
                                        net::RpcChannel& servers, Rng rng) {
  const agent::GrpcMetrics counts(metrics);  // every agent lists the same metrics
  const agent::xds::XdsMetrics xds_counts(metrics);
  if (!config.library_mode.enabled.value_or(false)) return {};
  MESH_TRY(server, agent::GrpcServer::open(loop_, config, counts).context("while starting library mode"));
  grpc_ = server.get();
  services_.push_back(std::move(server));
  agent::serve_workload_api(*grpc_, loop_, servers, rng, config.library_mode.jwt_issuer.value_or(""));
  add<agent::xds::XdsService>(loop_, *grpc_, xds_counts);
  return {};
}

void AgentServices::add_caller_record(const model::Config& config, MetricRegistry& metrics,
                                      net::RpcChannel& servers, const agent::CallerWatch& callers) {
  const auto take_flows = [this, &proxy = *data_plane_->proxy](const agent::FlowHistory::OnTaken& take) {
    proxy.take_flows(loop_.ref(), take);
  };
  auto& history = add<agent::FlowHistory>(agent::FlowHistory::Parts{.loop = loop_,
                                                                    .servers = servers,
                                                                    .metrics = metrics,
                                                                    .data_dir = config.data_dir,
                                                                    .take = take_flows,
                                                                    .awaits_host = true});
  add<DirectWatch>(loop_, history, callers, steering_);
}

void AgentServices::add_traffic_reports(const model::Config& config, MetricRegistry& metrics,
                                        net::RpcChannel& servers) {
  const proxy::Proxy& proxy = *data_plane_->proxy;
  const auto take_calls = [this, &proxy](agent::TrafficReports::OnCalls done) {
    proxy.take_calls(loop_.ref(), std::move(done));
  };
  traffic_ = &add<agent::TrafficReports>(loop_, servers, metrics, take_calls);
  quotas_ = &add<agent::QuotaReports>(loop_, servers, data_plane_->proxy->api_meter(), metrics);
  add<agent::ApiTrafficReports>(loop_, servers, data_plane_->proxy->api_meter());
  if (!allows_remote_diagnostics(config)) return;
  proxy.enable_call_tally();
  traffic_->start();
}

void AgentServices::update(const agent::AgentViewPtr& view) {
  for (const auto& service : services_) service->on_view(view);
  builder_.update(view);
}

void AgentServices::reload(const model::Config& config) {
  for (const auto& service : services_) service->reload(config);
  builder_.publish();
}

void AgentServices::add_facts(agent::DoctorFacts& facts) const {
  facts.has_unopened_listener = data_plane_->proxy->has_unopened_listener();
  if (const proxy::ProxySnapshotPtr current = snapshot())
    facts.service_tls = agent::doctor::service_tls_findings(
        data_plane_->proxy->tls_failures().list(loop_.now()), *current->instances);
  if (builder_.view() != nullptr)
    facts.library_mode = agent::library_mode_findings(builder_.view()->local, grpc_ != nullptr);
  for (const auto& service : services_) service->add_facts(facts);
}

void AgentServices::confirm_run(const std::string& service, std::optional<std::uint64_t> cgroup,
                                UniqueFunction<void(Result<model::RunOrigin>)> done) {
  Result<model::RunOrigin> origin = callers_->origin_of(service);
  const auto is_of_service = [&service](const auto& entry) { return entry.second.service == service; };
  if (!origin.ok() && origin.error().code == Code::NotFound &&
      std::ranges::any_of(*snapshot()->instances, is_of_service))
    origin = origin.error().reworded(
        "the service {} has its own network namespace; run the command inside it", service);
  if (!origin.ok() || !cgroup) return done(std::move(origin));
  const bool has_rule =
      std::ranges::any_of(snapshot()->processes->rules(), [&](const proxy::ProcessRule& rule) {
        return rule.one_off && rule.service == service && std::ranges::binary_search(rule.cgroups, *cgroup);
      });
  if (!has_rule) callers_->look();
  origin->confirmed = has_rule && snapshot()->identities->services.contains(service);
  if (!origin->confirmed) return done(std::move(origin));
  // A worker responds only after it has taken the snapshot.
  data_plane_->proxy->list_connections(
      {service, service}, loop_.ref(),
      [origin, next = std::move(done)](const model::LiveConnections&) mutable { next(origin); });
}

void AgentServices::drain(MonoTime deadline, UniqueFunction<void()> on_drained) {
  auto flush_traces = [this, done = std::move(on_drained)]() mutable {
    traces_->finish(loop_.now() + kLastSpansTimeMax, std::move(done));
  };
  auto flush_counts = [this, next = std::move(flush_traces)]() mutable { flush_traffic(std::move(next)); };
  auto close_listeners = [this, deadline, next = std::move(flush_counts)]() mutable {
    steering_->withdraw_listeners();
    data_plane_->proxy->drain(deadline + kLastCallsGrace, loop_.ref(), std::move(next));
  };
  data_plane_->proxy->stop_serving(deadline - kLastCallsTime, loop_.ref(), std::move(close_listeners));
}

void AgentServices::hand_over(MonoTime deadline,
                              UniqueFunction<void(std::vector<proxy::HandedConnection>)> done) {
  steering_->forget_sockets();
  traces_->finish(loop_.now() + kLastSpansTimeMax, [] {});  // the restart does not wait for the collector
  auto flush_counts = [this, next = std::move(done)](std::vector<proxy::HandedConnection> handed) mutable {
    flush_traffic([last = std::move(next), connections = std::move(handed)]() mutable {
      last(std::move(connections));
    });
  };
  data_plane_->proxy->hand_over(deadline, loop_.ref(), std::move(flush_counts));
}

void AgentServices::flush_traffic(UniqueFunction<void()> done) {
  traffic_->flush([this, next = std::move(done)]() mutable { quotas_->flush(std::move(next)); });
}

std::unique_ptr<DataPlane> AgentServices::release_data_plane() {
  data_plane_->gateway = federation_->release();
  return std::move(data_plane_);
}

}  // namespace mesh::daemon
