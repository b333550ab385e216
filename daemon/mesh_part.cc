#include "daemon/mesh_part.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>

#include "agent/proxy/explain.h"
#include "agent/proxy/explain_instance.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "daemon/host_config.h"
#include "daemon/process/descriptors.h"
#include "daemon/process/seed.h"
#include "daemon/steer/capture_list.h"

namespace mesh::daemon {
namespace {

// API clients choose the cgroup for whoami, so the agent loop walks the cgroup tree for them at a limited rate.
constexpr Duration kWhoamiWalkInterval = milliseconds(100);

// Used between those walks.
class LastLook final : public proxy::CgroupNow {
 public:
  [[nodiscard]] proxy::Below is_below(std::uint64_t, const std::string&) const override { return proxy::Below::Unknown; }
};

// For spans that have not been delivered when this process ends.
constexpr Duration kLastSpansTimeMax = milliseconds(1500);

std::size_t worker_count(std::uint32_t configured) {
  if (configured != 0) return configured;
  const long cores = sysconf(_SC_NPROCESSORS_ONLN);
  return std::clamp<std::size_t>(cores < 1 ? 1 : static_cast<std::size_t>(cores), 1, model::kProxyThreadsUsual);
}

// Stands in until meshd-steer reports, since the kernel keeps capturing while the helper is down.
bool has_capture_list() {
  std::error_code failure;
  return std::filesystem::file_size(steer::kDefaultListPath, failure) != 0 && !failure;
}

std::vector<std::string> mesh_domains(const std::string& domain, const model::Config& config) {
  std::vector<std::string> domains{domain};
  domains.insert(domains.end(), config.dns.alt_domains.begin(), config.dns.alt_domains.end());
  for (std::string& name : domains) name = model::fold_name(name.substr(0, name.find_last_not_of('.') + 1));
  return domains;
}

void limit_inference(agent::CallerWatch& callers, const MeshPart::Options& options) {
  if (options.dev) callers.disable_inference();
  else if (!infers_ipv6_listeners(options.config)) callers.require_rule_for_ipv6();
}

void tune_workers(std::span<net::Loop* const> loops, const model::Config& config) {
  Status batching;
  for (net::Loop* loop : loops) {
    loop->set_busy_poll(microseconds(config.busy_poll_us));
    if (config.io_uring && batching.ok()) batching = loop->batch_sends();
  }
  if (!batching.ok()) LOG_INFO("the proxy sends without io_uring, which takes more CPU under load", {"error", batching.error()});
}

}  // namespace

MeshPart::MeshPart(net::Loop& loop, net::HandshakePool& pool, MetricRegistry& metrics)
    : loop_(loop), pool_(pool), metrics_(metrics), publish_timer_(loop, [this] { publish(); }), egress_(metrics) {}

Status MeshPart::open(Options options, net::RpcChannel& servers, Rng rng) {
  datacenter_ = options.node.record.datacenter;
  trust_domain_ = agent::trust_domain_of(options.node.record);
  domains_ = mesh_domains(options.config.domain, options.config);
  on_identities_ = std::move(options.on_identities);

  MESH_TRY(bind, net::IpAddress::parse(options.config.bind).context("bind"));
  std::vector<net::Loop*> loops;
  for (std::size_t i = 0; i < worker_count(options.config.proxy_threads); ++i) loops.push_back(&workers_.emplace_back(fmt::format("proxy-{}", i)).loop());
  tune_workers(loops, options.config);
  MESH_TRY(proof, KernelCallerProof::open(loops));
  proof_ = std::move(proof);
  proxy::ProxyOptions proxy_options;
  proxy_options.seed = random_rng().next();  // not from `rng`: trace IDs and cookies reveal this seed
  proxy_options.limits.connections_max = connections_within(allow_descriptors());
  proxy_options.inbound = net::Endpoint(bind, static_cast<std::uint16_t>(options.config.ports.mesh));
  MESH_TRY(host, agent::KernelHostView::open());
  callers_ = std::make_unique<agent::CallerWatch>(loop_, std::move(host), metrics_, [this] { publish(); });
  limit_inference(*callers_, options);
  names_ = std::make_unique<agent::OutsideNames>(loop_, metrics_, [this] { publish(); });
  gateway_keys_ = std::make_unique<agent::GatewayKeys>(loop_, servers, options.config.data_dir, [this] { update_when_due(); });
  tls_files_ = std::make_unique<agent::TlsFiles>(loop_, metrics_, [this] {
    refresh_token_keys();
    publish();
  });
  token_keys_ = std::make_unique<agent::TokenKeys>(loop_, pool_, metrics_, rng.fork(), [this] { publish(); });
  traces_ = std::make_unique<agent::TraceExporter>(loop_, pool_, metrics_, options.config.node, rng.fork());
  configure_traces(options.config);
  proxy_ = std::make_unique<proxy::Proxy>(loops, proxy_options, pool_, *proof_, metrics_);
  MESH_TRY_STATUS(proxy_->start().context("while opening the mesh port (ports.mesh, --mesh-port)"));

  expire_series();
  proxy_->take_over(std::move(options.handed));
  if (options.dev) {
    dev_.emplace(geteuid() == 0);
  } else {
    steer(options);
    registered_ = std::make_unique<RegisteredWriter>(loop_, metrics_, options.config.run_dir);
    registered_->configure(options.config.services);
    registered_->set_has_rules(has_capture_list());
  }
  canaries_ = std::make_unique<agent::CanaryReports>(loop_, servers, [this] { return proxy_->take_canary_report(); });
  burst_memory_ = std::make_unique<BurstMemory>(loop_, [this] { return proxy_->open_connections(); },
                                                metrics_.gauge({"meshd_proxy_idle_memory_bytes", "Resident memory when this host last had no connection to carry; 0: it always had one"}));
  flows_ = std::make_unique<agent::FlowHistory>(agent::FlowHistory::Parts{
      loop_, servers, metrics_, options.config.data_dir, [this](const agent::FlowHistory::OnTaken& take) { proxy_->take_flows(loop_.ref(), take); }});
  traffic_ = std::make_unique<agent::TrafficReports>(loop_, servers, metrics_);
  if (allows_remote_diagnostics(options.config)) traffic_->start();
  rates_ = std::make_unique<agent::RateReports>(loop_, servers, proxy_->cluster_rates(), metrics_);
  federation_ = std::make_unique<FederationPart>(loop_, servers, metrics_, options.config,
                                                 std::move(options.on_peer_connection), rng.fork());
  const bool server = options.node.record.kind == model::JoinKind::Server;
  keeper_ = std::make_unique<agent::CertificateKeeper>(
      loop_, servers, metrics_, std::move(rng),
      agent::CertificateKeeper::Options{.files = std::move(options.files),
                                        .node = std::move(options.node),
                                        .on_change =
                                            [this](const agent::IdentitiesPtr& identities) {
                                              on_identities_(*identities);
                                              federation_->set_identity(identities->node);
                                              publish();
                                            },
                                        .on_servers = std::move(options.on_servers),
                                        .own_server = server,
                                        .grace = options.config.tls_grace});
  on_identities_(*keeper_->identities());
  federation_->set_identity(keeper_->identities()->node);
  for (LoopThread& worker : workers_) worker.start();
  return {};
}

void MeshPart::steer(Options& options) {
  SteerClient::Options client;
  client.socket_path = options.config.run_dir + "/steer.sock";
  client.on_dns_answers = std::move(options.on_dns_answers);
  client.on_egress = [this](const steer::EgressReport& report) {
    egress_.take(report, loop_.now());
    if (registered_->set_has_rules(!report.no_rules) && newest_view_ != nullptr) update_when_due();
  };
  steer_ = std::make_unique<SteerClient>(loop_, std::move(client));
  dns_ = options.dns;
  const auto ipv6_port = proxy_->listen_ipv6();
  if (!ipv6_port.ok()) LOG_DEBUG("nftables cannot capture IPv6 connections", {"cause", ipv6_port.error()});
  steer_->hand_over({.listeners = proxy_->outbound_descriptors(), .dns_udp = dns_.udp, .dns_tcp = dns_.tcp,
                     .ipv6_port = ipv6_port.ok() ? *ipv6_port : std::uint16_t{0}});
}

bool MeshPart::steers_dns() const {
  const steer::Answer& answer = steer_->state().answer;
  return answer.dns_udp && (answer.mode == steer::Mode::Nftables || answer.dns_answers);
}

Result<model::ProcessIdentity> MeshPart::identify(const proxy::CallerFacts& facts) const {
  if (published_ == nullptr) return error(Code::Unavailable, "this agent has no catalog yet");
  if (proof_ == nullptr || mono_now() < next_whoami_walk_) return proxy::identify(*published_, facts, LastLook());
  model::ProcessIdentity identity = proxy::identify(*published_, facts, *proof_);
  next_whoami_walk_ = mono_now() + kWhoamiWalkInterval;
  return identity;
}

void MeshPart::load_service(const std::string& destination, UniqueFunction<void()> done) {
  if (published_ == nullptr) return done();
  const std::string service = proxy::explained_service(*published_, destination);
  std::set<std::string> services{service};
  if (const auto chain = find_chain(*published_, service)) chain->collect_services(services);
  std::erase_if(services, [this](const std::string& name) { return is_loaded(*published_, name); });
  if (services.empty()) return done();
  const auto slot = loads_.emplace(loads_.end());
  *slot = std::make_unique<proxy::ServiceWait>(loop_, loader_, std::move(services), [this, slot, next = std::move(done)](const auto&) mutable {
    loads_.erase(slot);
    next();
  });
}

void MeshPart::update(const agent::AgentViewPtr& view) {
  const auto topics = [](const agent::AgentViewPtr& of) { return of->catalog.table_hash(model::kTableTopics); };
  const bool awaited = newest_view_ != nullptr && (topics(view) != topics(newest_view_) ||
                                                   !view->local.services().same_version(newest_view_->local.services()));
  if (awaited) schedule_.expedite();
  newest_view_ = view;
  if (federation_ != nullptr) federation_->update(view);
  update_when_due();
}

void MeshPart::set_container_listeners(std::shared_ptr<const std::vector<proxy::ServiceBind>> listeners) {
  container_listeners_ = std::move(listeners);
  publish();
}

void MeshPart::update_when_due() {
  const MonoTime started = loop_.now();
  if (started < schedule_.next_update()) return update_timer_.start_at(schedule_.next_update());
  update_sources(newest_view_);
  schedule_.on_updated(started, loop_.now() - started, view_->catalog.instance_count());
}

void MeshPart::update_sources(const agent::AgentViewPtr& view) {
  view_ = view;
  if (keeper_ == nullptr) return;
  if (view->replica_ready && !dev_) registered_->update(*view);
  callers_->update(view->local);
  gateway_keys_->update(*view);
  view_ = gateway_view_.extend(view, gateway_keys_->files());
  names_->update(view_->local);
  refresh_token_keys();
  tls_files_->update(view_->local, token_keys_->ca_files());
  keeper_->update(*view_);
  canaries_->update(view->catalog);
  rates_->update(view->catalog);
  publish();
}

void MeshPart::expire_series() {
  metrics_.expire();
  proxy_->forget_metric_handles();
  expiry_timer_.start_after(proxy::kSeriesExpiry);
}

void MeshPart::refresh_token_keys() {
  if (view_ != nullptr && view_->replica_ready) token_keys_->update(view_->catalog, view_->local, tls_files_->contents());
}

void MeshPart::publish() {
  if (view_ == nullptr) return;
  const bool loading = keeper_->loading() || callers_->first_look() || names_->first_look() || tls_files_->first_look() || token_keys_->first_look();
  const MonoTime due = schedule_.next_publish({.has_catalog = view_->replica_ready, .loading = loading});
  const MonoTime began = mono_now();
  if (began < due) return publish_timer_.start_at(due);
  const WallTime now = wall_now() - view_->clock_ahead.value_or(Duration{});  // of the servers
  auto next = feed_.update({.catalog = view_->catalog,
                            .local = view_->local,
                            .datacenter = datacenter_,
                            .trust_domain = trust_domain_,
                            .identities = keeper_->identities(),
                            .processes = callers_->rules(),
                            .time = now,
                            .names = names_->addresses(),
                            .files = tls_files_->contents(),
                            .tokens = token_keys_->providers(),
                            .tracing = traces_->tracing(),
                            .registered = dev_ ? nullptr : registered_->addresses(),
                            .accounts = callers_->accounts(),
                            .dev = dev_ ? &*dev_ : nullptr,
                            .containers = container_listeners_,
                            .demand = view_->demand,
                            .offline = !view_->connected,
                            .domains = domains_});
  publish_timer_.start_at(agent::PublishSchedule::rebuild_time(loop_.now(), now, next->rules->until()));
  if (next == published_) return;
  published_ = next;
  proxy_->publish(std::move(next));
  loader_.on_snapshot();
  schedule_.on_published(began, mono_now() - began);
}

void MeshPart::reload(const model::Config& config) {
  registered_->configure(config.services);
  domains_ = mesh_domains(domains_.front(), config);
  configure_traces(config);
  publish();
}

// Traffic is worth more than its traces.
void MeshPart::configure_traces(const model::Config& config) {
  const Status status = traces_->configure(config.traces);
  if (!status.ok()) LOG_ERROR("traces are not sent there", {"why", status.error()});
}

void MeshPart::drain(MonoTime deadline, UniqueFunction<void()> on_drained) {
  proxy_->stop_serving(deadline - kLastCallsTime, loop_.ref(),
                       [this, deadline, on_drained = std::move(on_drained)]() mutable { drain_calls(deadline, std::move(on_drained)); });
}

void MeshPart::drain_calls(MonoTime deadline, UniqueFunction<void()> on_drained) {
  // The workers' listeners are about to close: a helper that comes now must not be given what their numbers mean then.
  steer_->hand_over({.listeners = {}, .dns_udp = dns_.udp, .dns_tcp = dns_.tcp});
  proxy_->drain(deadline, loop_.ref(), [this, on_drained = std::move(on_drained)]() mutable {
    traces_->finish(loop_.now() + kLastSpansTimeMax, std::move(on_drained));
  });
}

void MeshPart::hand_over(MonoTime deadline, UniqueFunction<void(std::vector<proxy::HandedConnection>)> done) {
  steer_->forget();
  traces_->finish(loop_.now() + kLastSpansTimeMax, [] {});  // meanwhile: the next process is waited for
  proxy_->hand_over(deadline, loop_.ref(), std::move(done));
}

std::unique_ptr<DataPlane> MeshPart::release_data_plane() {
  auto released = std::make_unique<DataPlane>();
  released->proof = std::move(proof_);
  released->workers.swap(workers_);
  released->proxy = std::move(proxy_);
  released->gateway = federation_->release();
  return released;
}

void MeshPart::stop() {
  expiry_timer_.stop();
  publish_timer_.stop();
  update_timer_.stop();
  loads_.clear();
  registered_.reset();
  burst_memory_.reset();
  flows_.reset();
  traffic_.reset();
  canaries_.reset();
  rates_.reset();
  steer_.reset();
  keeper_.reset();
  federation_.reset();
  traces_.reset();
  token_keys_.reset();
  tls_files_.reset();
  gateway_keys_.reset();
  names_.reset();
  callers_.reset();
  for (LoopThread& worker : workers_) worker.stop();
  proxy_.reset();
  workers_.clear();
}

}  // namespace mesh::daemon
