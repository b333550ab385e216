#include "daemon/api_loop.h"

#include <sys/stat.h>

#include <optional>

#include "agent/callers/host_view.h"
#include "agent/rpc/watch_news.h"
#include "agent/ui/files.h"
#include "base/os/file.h"
#include "base/telemetry/log.h"
#include "base/mailbox.h"
#include "daemon/host_config.h"
#include "daemon/process/forward_listener.h"
#include "daemon/process/metrics_listener.h"
#include "model/kv/kv.h"
#include "net/host/own_address.h"
#include "net/host/resolv_conf.h"
#include "net/host/resolv_source.h"
#include "net/loop/loop_call.h"

namespace mesh::daemon {
namespace {

constexpr Duration kAnswersMax = seconds(1);
constexpr std::size_t kGzipBytesMin = 1400;  // less fits one packet
constexpr Duration kFollowEvery = seconds(2);

// Uses the change time, which `cp -p` does not preserve.
std::optional<FileVersion> version_of(const char* path) {
  struct stat file{};
  if (::stat(path, &file) != 0) return std::nullopt;
  return FileVersion{file.st_ino, static_cast<std::uint64_t>(file.st_size), file.st_ctim.tv_sec,
                     file.st_ctim.tv_nsec};
}

std::vector<std::optional<FileVersion>> resolver_versions() {
  return {version_of(net::kResolvConf), version_of(net::kResolvConfBackup), version_of(net::kNetworkManagerResolvConf)};
}

constexpr std::size_t kHttpTargetBytesMax = 4 * model::kKvKeyMax;  // a percent-encoded key and parameters
constexpr std::size_t kHttpConnectionsMax = 20'000;  // a blocking query holds one

Result<dns::Settings> dns_settings(const model::Config& config) {
  dns::Settings settings;
  MESH_TRY(domain, dns::Name::from_text(config.domain).context("domain"));
  settings.domains.push_back(std::move(domain));
  settings.datacenter = config.datacenter;
  settings.node = config.node;
  const model::ConfigDns& given = config.dns;
  for (const std::string& text : given.alt_domains) {
    MESH_TRY(other, dns::Name::from_text(text).context("dns.alt_domains"));
    settings.domains.push_back(std::move(other));
  }
  settings.node_ttl = given.node_ttl.value_or(settings.node_ttl);
  settings.service_ttl = given.service_ttl.value_or(settings.service_ttl);
  settings.service_ttls.insert(given.service_ttls.begin(), given.service_ttls.end());
  settings.negative_ttl = given.negative_ttl.value_or(settings.negative_ttl);
  settings.only_passing = given.only_passing.value_or(settings.only_passing);
  settings.a_record_limit = given.a_record_limit.value_or(0);
  settings.near = given.near.value_or(settings.near);
  if (given.prefer_zone.value_or(false)) settings.zone = config.zone;
  return settings;
}

// The permissions of an unknown user or group go to nobody.
net::SocketAccess api_socket_access(const model::UpstreamSocket& wanted) {
  const auto known = [](const Result<id_t>& id) -> std::optional<id_t> {
    if (id.ok()) return *id;
    LOG_WARN("unix_sockets names an unknown account, which gets no access", {"why", id.error()});
    return std::nullopt;
  };
  net::SocketAccess access{.mode = model::mode_of(wanted).value_or(0600)};
  if (!wanted.user.empty()) access.user = known(agent::find_user(wanted.user));
  if (!wanted.group.empty()) access.group = known(agent::find_group(wanted.group));
  if (!wanted.group.empty() && !access.group) access.mode &= 0707;
  return access;
}

// Members of the group "mesh" may write through the socket, if this host has one.
std::optional<gid_t> trusted_group() {
  const auto group = agent::find_group("mesh");
  return group.ok() ? std::optional(*group) : std::nullopt;
}

// The configured port may be 0. The first TCP listener is the one that the URL refers to.
std::string bound_ui_url(model::Config config, const std::vector<net::Endpoint>& listeners) {
  const auto first = std::find_if(listeners.begin(), listeners.end(), [](const auto& one) { return !one.is_unix(); });
  auto& port = config.ports.http == model::kPortOff ? config.ports.https : config.ports.http;
  if (first != listeners.end()) port = first->address().port;
  return model::ui_url(config);
}

agent::AgentControl control_of(agent::Agent& target, const net::LoopCall& call) {
  return {.register_service = call.bind(target, &agent::Agent::register_service),
          .deregister_service = call.bind(target, &agent::Agent::deregister_service),
          .register_check = call.bind(target, &agent::Agent::register_check),
          .deregister_check = call.bind(target, &agent::Agent::deregister_check),
          .report_check = call.bind(target, &agent::Agent::report_check),
          .maintain = call.bind(target, &agent::Agent::maintain),
          .leave = call.bind(target, &agent::Agent::leave)};
}

Result<net::Address> recursor(const std::string& text) {
  if (auto address = net::Address::parse(text); address.ok()) return address;
  MESH_TRY(ip, net::IpAddress::parse(text).context("dns.recursors"));
  return net::Address{ip, net::kDnsPort};
}

}  // namespace

ApiLoop::ApiLoop(MetricRegistry& metrics) : metrics_(metrics), thread_("api"), grace_timer_(loop(), [this] { show_view(); }) {}

ApiLoop::~ApiLoop() { stop(); }

Status ApiLoop::open(const model::Config& config, std::unique_ptr<net::RpcChannel> servers, agent::Agent& agent,
                     net::Loop& agent_loop, agent::HostParts host, Rng rng) {
  if (config.io_uring) (void)loop().batch_sends();  // the proxy's loops tell if the kernel does not let them
  channel_ = std::move(servers);
  servers_ = std::make_unique<agent::ServerClient>(loop(), *channel_, rng.fork());
  host.on_dns_token = [this] { show_zone(); };
  const bool audits = !config.log_audit_to.empty();
  if (audits && config.log_audit_to != model::kAuditToLog) audit_ = std::make_unique<LineLog>("audit", config.log_audit_to);
  MESH_TRY(token_store, config.token_persistence.enabled ? agent::TokenStore::open(loop(), config) : std::unique_ptr<agent::TokenStore>());
  api_ = std::make_unique<agent::HttpApi>(
      loop(), control_of(agent, net::LoopCall(loop(), agent_loop)), *servers_, rng.fork(),
      agent::ApiOptions{.metrics = &metrics_,
                        .access = {.trusted_group = trusted_group(), .domain = config.domain, .tokens = config.tokens, .restrictions = config.http_config,
                                   .ui = config.ui},
                        .host = std::move(host),
                        .audit = {.on = audits, .sink = audit_.get()},
                        .static_files = agent::ui_files(),
                        .token_store = std::move(token_store),
                        .silence_timeout = config.silence_timeout});
  api_->listen_for_relays(allows_remote_diagnostics(config));
  MESH_TRY_STATUS(open_http(config));
  MESH_TRY_STATUS(open_https(config).context("while opening HTTPS (ports.https, https)"));
  if (config.ports.forward != model::kPortOff) {
    forward_listener_ = std::make_unique<ForwardListener>(loop(), *api_);
    MESH_TRY_STATUS(forward_listener_->listen(config, *https_files_).context("while opening the forwarding port (ports.forward)"));
  }
  if (config.ports.metrics != model::kPortOff) {
    metrics_listener_ = std::make_unique<MetricsListener>(loop(), metrics_, config.http_config);
    MESH_TRY_STATUS(metrics_listener_->listen(config).context("while opening the metrics listener (ports.metrics)"));
  }
  api_->set_ui_url(bound_ui_url(config, http_->endpoints()));
  return open_dns(config, rng.next());
}

Status ApiLoop::open_http(const model::Config& config) {
  net::HttpServerLimits limits;
  limits.target_bytes_max = kHttpTargetBytesMax;
  limits.connections_max = kHttpConnectionsMax;
  limits.gzip_bytes_min = kGzipBytesMin;
  limits.nosniff = true;
  const auto per_client = static_cast<std::size_t>(config.http_max_conns_per_client);
  limits.connections_per_client_max = per_client == 0 ? kHttpConnectionsMax : per_client;
  http_ = std::make_unique<net::HttpOriginServer>(loop(), *api_, limits);
  show_http_metrics();
  MESH_TRY_STATUS(open_http_socket(config));
  if (config.ports.http == model::kPortOff) return {};
  for (const std::string& address : config.http_addresses()) {
    MESH_TRY(ip, net::IpAddress::parse(address).context("client"));
    MESH_TRY_STATUS(http_->listen(net::Endpoint(ip, static_cast<std::uint16_t>(config.ports.http)))
                        .context("while opening the HTTP API (ports.http, --http-port)"));
  }
  return {};
}

Status ApiLoop::open_https(const model::Config& config) {
  if (!config.ports.need_https_files()) return {};
  MESH_TRY(files, HttpsFiles::read(config.https));
  https_files_ = std::make_unique<HttpsFiles>(loop(), std::move(files));
  if (config.ports.https == model::kPortOff) return {};
  handshakes_ = std::make_unique<net::HandshakePool>(net::HandshakePoolOptions{.threads = 1, .thread_name = "api-tls"});
  for (const std::string& address : config.https_addresses()) {
    MESH_TRY(ip, net::IpAddress::parse(address).context("client"));
    MESH_TRY_STATUS(http_->listen(net::Endpoint(ip, static_cast<std::uint16_t>(config.ports.https)), *handshakes_, [this] { return https_files_->tls(); }));
  }
  return {};
}

Result<ApiLoop::PreparedReload> ApiLoop::prepare_reload(const model::Config& running, const model::Config& next) const {
  PreparedReload prepared{{}, {}, running.tokens, next.tokens};
  // Also check the files of a port that only the next restart will open.
  if (next.ports.need_https_files()) {
    MESH_TRY(files, HttpsFiles::read(next.https));
    prepared.https = std::move(files);
  }
  // Reconfiguring DNS drops forwarded queries and the cache, so do it only when needed.
  if (next.dns != running.dns) {
    model::Config combined = running;
    combined.dns = next.dns;
    MESH_TRY(config, prepare_dns(combined));
    prepared.dns = std::move(config);
  }
  return prepared;
}

void ApiLoop::commit_reload(PreparedReload prepared) {
  loop().post([this, prepared = std::move(prepared)]() mutable {
    if (prepared.https && https_files_ != nullptr) https_files_->replace(std::move(*prepared.https));
    if (prepared.dns) commit_dns(std::move(*prepared.dns));
    api_->reload_tokens(prepared.tokens_before, prepared.tokens);
    show_zone();
  });
}

// Read by this very server, when it answers /metrics.
void ApiLoop::show_http_metrics() {
  metrics_.gauge_function({"meshd_http_connections", "Open client connections to the HTTP API"},
                          [this] { return static_cast<double>(http_->connections()); });
  metrics_.gauge_function({"meshd_http_held_bytes", "Bytes held for pending HTTP API requests and unread responses"},
                          [this] { return static_cast<double>(http_->held_bytes()); });
  const auto count = [this](std::string name, std::string help, std::uint64_t (net::HttpOriginServer::*total)() const) {
    metrics_.counter_function({std::move(name), std::move(help)}, [this, total] { return static_cast<double>((*http_.*total)()); });
  };
  count("meshd_http_malformed_total", "HTTP requests rejected before routing because they were malformed, too large or too slow", &net::HttpOriginServer::refused_total);
  count("meshd_http_connections_refused_total", "HTTP connections and HTTP/2 streams rejected because their client had too many open", &net::HttpOriginServer::refused_connections_total);
  count("meshd_http_overloaded_total", "HTTP requests rejected because their client exceeded its buffer quota", &net::HttpOriginServer::refused_for_bytes_total);
}

// By default everyone on this host may connect; the kernel says who it is, and access.h what that allows.
Status ApiLoop::open_http_socket(const model::Config& config) {
  net::ListenOptions options;
  options.access = api_socket_access(config.unix_sockets);
  if (!config.http_socket.empty()) MESH_TRY_STATUS(http_->listen(net::Endpoint(net::UnixPath{config.http_socket}), options).context("while opening http_socket"));
  if (config.run_dir.empty()) return {};
  MESH_TRY_STATUS(make_dirs(config.run_dir, 0755));
  return http_->listen(net::Endpoint(net::UnixPath{config.run_dir + "/agent.sock"}), options)
      .context("while opening the HTTP API's socket (run_dir)");
}

Status ApiLoop::open_dns(const model::Config& config, std::uint64_t seed) {
  MESH_TRY(settings, dns_settings(config));
  dns_settings_ = std::move(settings);
  lookups_ = std::make_unique<dns::ServerLookups>(loop(), *servers_, [this] { dns_->retry_waiting(); });
  reverse_index_ = std::make_unique<dns::ReverseIndex>(loop(), [this] { dns_->retry_waiting(); });
  dns_ = std::make_unique<dns::Server>(loop(), dns_settings_, dns::ServerOptions{.seed = seed, .metrics = &metrics_});
  if (config.ports.dns == model::kPortOff) return {};
  for (const std::string& address : config.dns_addresses()) {
    MESH_TRY(ip, net::IpAddress::parse(address).context("client"));
    MESH_TRY_STATUS(dns_->listen({ip, static_cast<std::uint16_t>(config.ports.dns)})
                        .context("while opening DNS (ports.dns, --dns-port)"));
  }
  dns_addresses_ = dns_->addresses();
  MESH_TRY(prepared, prepare_dns(config));
  commit_dns(std::move(prepared));
  return {};
}

Result<ApiLoop::DnsConfig> ApiLoop::prepare_dns(const model::Config& config) const {
  MESH_TRY(settings, dns_settings(config));
  dns::ForwarderOptions forwarder;
  if (config.ports.dns == model::kPortOff) return DnsConfig{std::move(settings), std::move(forwarder)};
  forwarder.strategy = config.dns.recursor_strategy.value_or(forwarder.strategy);
  forwarder.attempt_time = config.dns.recursor_timeout.value_or(forwarder.attempt_time);
  forwarder.only_this_host = config.dns.recursors.empty();
  for (const auto& text : config.dns.recursors) {
    MESH_TRY(address, recursor(text));
    forwarder.recursors.push_back(address);
  }
  MESH_TRY_STATUS(dns::Server::check_recursors(forwarder, dns_addresses_));
  return DnsConfig{std::move(settings), std::move(forwarder)};
}

void ApiLoop::commit_dns(DnsConfig config) {
  dns_settings_ = std::move(config.settings);
  forwarder_ = std::move(config.forwarder);
  (void)dns_->configure(dns_settings_, forwarder_);  // prepare_dns() has checked the recursors
  follow_again_.reset();
  if (!forwarder_.only_this_host) return;
  follow_again_ = std::make_unique<net::Timer>(loop(), [this] {
    if (resolver_versions_ == resolver_versions())
      return follow_again_->start_after(kFollowEvery);
    follow_resolv_conf();
  });
  follow_resolv_conf();
}

// Who stands in the host's resolv.conf is asked for all names, and finds there whom it asked before. The file may change
// at any time: by 'meshctl dns', by DHCP. Nobody has decided to offer these servers to others, so they are for this host alone.
void ApiLoop::follow_resolv_conf() {
  follow_again_->start_after(kFollowEvery);
  resolver_versions_ = resolver_versions();
  const auto file = read_file(net::kResolvConf, net::kResolvConfBytesMax);
  if (!file.ok()) resolver_versions_.clear();
  const std::string text = net::with_current_nameservers(file.ok() ? *file : "");
  auto recursors = net::recursors_of(text);
  std::vector<net::Address> host_resolvers = net::host_resolvers_of(text);
  std::erase_if(host_resolvers, [this](const net::Address& one) { return !dns::Server::check_recursors({.recursors = {one}}, dns_addresses_).ok(); });
  // A resolver on this host may have zones and overrides that the servers after it lack.
  std::vector<net::Address> local_resolvers;
  if (net::lists_agent(text) && !host_resolvers.empty() && net::is_own_address(host_resolvers.front().ip)) local_resolvers = host_resolvers;
  if (!containers_enabled_ || !recursors.empty()) host_resolvers.clear();
  const bool same_recursors = recursors == forwarder_.recursors;
  if (same_recursors && host_resolvers == forwarder_.host_resolvers && local_resolvers == forwarder_.local_resolvers) return;
  forwarder_.local_resolvers = std::move(local_resolvers);
  forwarder_.recursors = std::move(recursors);
  forwarder_.host_resolvers = std::move(host_resolvers);
  const Status status = dns_->configure(dns_settings_, forwarder_);
  if (same_recursors) return;
  if (!status.ok()) LOG_WARN("cannot forward DNS queries to the servers in /etc/resolv.conf", {"why", status.error()});
  else if (forwarder_.recursors.empty()) LOG_INFO("stopped forwarding DNS queries");
  else LOG_INFO("forwarding DNS queries to the other servers in /etc/resolv.conf", {"servers", forwarder_.recursors.size()});
}

void ApiLoop::publish(agent::AgentViewPtr view) {
  auto show = [this, view = std::move(view)] {
    grace_limit_.follow(view, loop().now());
    show_view();
  };
  if (thread_.running()) loop().post(std::move(show));
  else show();  // before the first question, which may wait already
}

void ApiLoop::show_view() {
  const MonoTime now = loop().now();
  view_ = grace_limit_.view_at(now);
  grace_timer_.start_at(grace_limit_.next_deadline(now));
  channel_->set_ping_intervals(agent::api_channel_pings(view_->heartbeat_interval));
  api_->publish(view_);
  show_zone();
}

void ApiLoop::show_zone() {
  if (!view_->replica_ready) return;
  reverse_index_->set_catalog(view_->catalog);
  const auto look_up = [this](const auto& request) {
    return lookups_->find(request, view_->connected, view_->catalog.index());
  };
  model::Rights rights = api_->dns_rights();
  dns_denied_ = !rights.allows(model::to_read(model::AclResource::Node, view_->local.node().name));
  dns_->set_zone(make_zone(std::move(rights), {view_->demand, look_up, reverse_index_.get()}, view_->has_leader()));
}

std::shared_ptr<const dns::Zone> ApiLoop::make_zone(model::Rights rights, dns::Sources sources, bool has_leader) const {
  return std::make_shared<dns::CatalogZone>(view_->catalog, dns::Viewpoint{std::move(rights), view_->members, view_->made_at, dns_settings_.near, has_leader},
                                            std::move(sources));
}

ApiLoop::DnsState ApiLoop::dns_state() {
  const auto result = std::make_shared<Mailbox<DnsState>>(1);
  loop().post([this, result] {
    // This zone gets no further view, so a grace in it would never end.
    (void)result->push({{dns_settings_, forwarder_}, dns_addresses_, view_->replica_ready ? make_zone(api_->dns_rights(), {}, false) : nullptr});
  });
  std::vector<DnsState> states;
  (void)result->wait(states);
  return std::move(states.front());
}

void ApiLoop::answer_steered_through(UniqueFd raw) {
  loop().post([this, raw = std::move(raw)]() mutable { dns_->answer_steered_through(std::move(raw)); });
}

void ApiLoop::set_container_sockets(dns::Server::ContainerSockets sockets) {
  loop().post([this, sockets = std::move(sockets)] { dns_->set_container_sockets(sockets); });
}

void ApiLoop::set_containers_enabled(bool enabled) {
  loop().post([this, enabled] {
    containers_enabled_ = enabled;
    if (follow_again_ != nullptr) follow_resolv_conf();
  });
}

void ApiLoop::stop() {
  if (http_ == nullptr) return;
  Mailbox<bool> drained(1);
  loop().post([this, &drained] {
    dns_->stop_listening();
    metrics_listener_.reset();
    forward_listener_.reset();
    api_->release_waiting();
    http_->stop(loop().now() + kAnswersMax, [&drained] { (void)drained.push(true); });
  });
  std::vector<bool> done;
  if (thread_.running()) (void)drained.wait_until(done, loop().now() + kAnswersMax * 2);
  thread_.stop();
  grace_timer_.stop();
  follow_again_.reset();
  dns_.reset();
  lookups_.reset();
  reverse_index_.reset();
  metrics_listener_.reset();
  forward_listener_.reset();
  http_.reset();
  https_files_.reset();
  api_.reset();
  servers_.reset();
  channel_.reset();
}

}  // namespace mesh::daemon
