#include "agent/proxy/telemetry/metrics.h"

#include <algorithm>

#include "agent/proxy/telemetry/turn_meter.h"
#include "model/peering/qualified_name.h"
#include "model/policy/principal.h"

namespace mesh::proxy {

namespace {

std::string key_of(Direction direction, std::string_view source, std::string_view destination) {
  std::string key;
  key.reserve(source.size() + destination.size() + 3);
  key += direction == Direction::Outbound ? 'o' : 'i';
  key.append(source);
  key += '\0';
  key.append(destination);
  return key;
}

template <class Handles, class Make>
const Handles& remembered(std::unordered_map<std::string, Handles>& known, const std::string& key,
                          Make make) {
  if (known.size() >= kPairHandlesMax) known.clear();
  const auto [at, fresh] = known.try_emplace(key);
  if (fresh) at->second = make();
  return at->second;
}

// Labels with names of services, which come and go.
MetricOptions expiring(std::string name, std::string help, std::vector<std::string> labels, std::size_t series_max = kPairSeriesMax) {
  const auto source = static_cast<std::size_t>(std::find(labels.begin(), labels.end(), "source") - labels.begin());
  const auto has_remote_caller = [source](const std::vector<std::string>& values) {
    return source < values.size() && model::CallerName::parse(values[source]).is_remote();
  };
  // Scrapers need no token and store labels for long, and people can be many.
  const auto merge_people = [source](std::vector<std::string>& values) {
    if (source < values.size() && model::is_person_source(values[source])) values[source] = model::kAnyPerson;
  };
  return {.name = std::move(name), .help = std::move(help), .labels = std::move(labels), .series_max = series_max,
          .expires = true, .is_untrusted = has_remote_caller, .relabel = merge_people};
}

MetricOptions pairs(std::string name, std::string help, std::vector<std::string> more = {}) {
  more.insert(more.begin(), {"direction", "source", "destination"});
  return expiring(std::move(name), std::move(help), std::move(more));
}

// What the mesh adds is tens of microseconds, what a program takes may be seconds.
HistogramScale tax_scale() {
  HistogramScale scale{.bounds = {}, .raw_per_unit = 1e9};
  for (const std::uint64_t us : {5, 10, 15, 20, 30, 40, 60, 80, 120, 200, 500, 1'000, 2'000, 5'000, 10'000, 25'000, 50'000, 100'000, 250'000, 500'000, 1'000'000, 2'500'000, 10'000'000})
    scale.bounds.push_back(us * 1'000);
  return scale;
}

}  // namespace

std::string_view direction_name(Direction direction) {
  return direction == Direction::Outbound ? "outbound" : "inbound";
}

model::ConnectionSide side_of(Direction direction) { return direction == Direction::Outbound ? model::ConnectionSide::Source : model::ConnectionSide::Destination; }

ProxyMetrics::ProxyMetrics(MetricRegistry& registry)
    : accepted(registry.counters({.name = "meshd_proxy_accepted_total",
                                  .help = "Connections accepted by the data plane.",
                                  .labels = {"direction"}})),
      open(registry.gauges({.name = "meshd_proxy_open_connections",
                            .help = "Connections accepted and not yet closed.",
                            .labels = {"direction"}})),
      closed(registry.counters(pairs("meshd_proxy_closed_total", "Connections closed or rejected, by reason code.", {"reason"}))),
      calls(registry.counters(pairs("meshd_proxy_calls_total", "HTTP and gRPC requests and other TCP connections, by result: succeeded, failed or rejected.", {"result"}))),
      audited(registry.counters(expiring(
          "meshd_proxy_audited_total",
          "Connections and requests allowed only because of audit mode, by reason code.",
          {"source", "destination", "reason"}))),
      sent_bytes(registry.counters(pairs("meshd_proxy_sent_bytes_total", "Bytes from the source to the destination. For HTTP, only bodies are counted."))),
      received_bytes(
          registry.counters(pairs("meshd_proxy_received_bytes_total", "Bytes from the destination to the source. For HTTP, only bodies are counted."))),
      handshake_failures(registry.counters({.name = "meshd_proxy_handshake_failures_total",
                                            .help = "Failed TLS handshakes.",
                                            .labels = {"direction", "reason"}})),
      graced(registry.counter({.name = "meshd_proxy_grace_connections_total",
                               .help = "Inbound connections accepted with an expired certificate (tls.grace)."})),
      http_rests(registry.counter({.name = "meshd_proxy_http_rests_total",
                                   .help = "Times the HTTP state of an idle HTTP/1.1 connection was freed."})),
      pooled(registry.gauge({.name = "meshd_proxy_pooled_connections",
                             .help = "Idle pooled TCP connections to and from other agents."})),
      reused(registry.counter({.name = "meshd_proxy_reused_connections_total",
                               .help = "Outbound TCP attempts that reused a pooled connection."})),
      reuse_failures(registry.counter({.name = "meshd_proxy_reuse_failures_total",
                                       .help = "Pooled TCP connections that were replaced because they failed or timed out on reuse."})),
      attempt_failures(registry.counters(expiring(
          "meshd_proxy_attempt_failures_total",
          "Failed connection or HTTP request attempts to an instance.",
          {"destination", "reason"}))),
      ejections(registry.counters(expiring(
          "meshd_proxy_ejections_total",
          "Temporary instance ejections by a worker, by cause: unreachable, consecutive failures or outlier.",
          {"destination", "cause"}))),
      setup_seconds(registry.histograms({.name = "meshd_proxy_setup_seconds",
                                         .help = "Time from accept until bytes flow.",
                                         .labels = {"direction"}},
                                        HistogramScale::latency())),
      http_requests(registry.counters(pairs("meshd_proxy_http_requests_total", "HTTP requests, by response status. 499 means that the client canceled, and 0 that there was no response.", {"code"}))),
      http_failures(registry.counters(pairs("meshd_proxy_http_failures_total", "HTTP requests that this agent rejected or aborted, by reason code.", {"reason"}))),
      http_seconds(registry.histograms(pairs("meshd_proxy_http_request_seconds", "Time from the HTTP request headers to the end of the response."),
                                       HistogramScale::latency())),
      http_times(registry.histograms(expiring(
          "meshd_proxy_http_time_seconds",
          "Time from the last byte of an HTTP request to the response headers, for outbound requests that succeeded on the first attempt, "
          "split into mesh (the agents), application and network (the remainder).",
          {"source", "destination", "part"}, 3 * kPairSeriesMax), tax_scale())),
      turn_seconds(registry.histograms(pairs("meshd_proxy_turn_seconds", "Response time on TCP connections that do not carry HTTP: from the client's bytes to the server's next byte."),
                                       HistogramScale::latency())),
      replies(registry.counters(pairs("meshd_proxy_replies_total", "Replies of Redis and PostgreSQL, by result: ok or error. Connections with the application's own TLS are not counted.", {"result"}))),
      round_trips(registry.histograms(expiring(
          "meshd_proxy_round_trip_seconds",
          "Network round trip to the hosts that this host calls, sampled with each traffic report.",
          {"node"}, kSeriesMaxDefault), {.bounds = {1'000'000, 10'000'000, 100'000'000}, .raw_per_unit = 1e9})),
      grpc_calls(registry.counters(pairs("meshd_proxy_grpc_calls_total", "Completed gRPC calls, by gRPC status.", {"code"}))),
      http_retries(registry.counters(expiring(
          "meshd_proxy_http_retries_total",
          "HTTP retries requested, by whether the retry budget allowed them.",
          {"destination", "granted"}))),
      http_hedged(registry.counters(expiring(
          "meshd_proxy_http_hedged_total",
          "Hedged HTTP requests, by the attempt that responded.",
          {"destination", "answered"}))),
      http_rate_limited(registry.counters(expiring(
          "meshd_proxy_http_rate_limited_total",
          "HTTP requests rejected by a per-instance or cluster-wide rate limit.",
          {"source", "destination"}))),
      http_faults_injected(registry.counters(expiring(
          "meshd_proxy_http_faults_injected_total",
          "HTTP requests delayed, aborted or throttled by fault injection.",
          {"source", "destination", "kind"}))),
      http_mirrored(registry.counters(expiring(
          "meshd_proxy_http_mirrored_total",
          "HTTP requests mirrored to this service, by whether it responded.",
          {"destination", "answered"}))),
      http_authorized(registry.counters(expiring(
          "meshd_proxy_http_authorized_total",
          "External authorization checks (EnvoyExtensions in service-defaults), by result: allowed, denied or failed.",
          {"destination", "result"}))),
      tokens_checked(registry.counters(expiring(
          "meshd_proxy_tokens_checked_total",
          "JWT signature and API key checks, by result. Valid JWTs are cached; API keys are checked on every request.",
          {"provider", "result"}))),
      limited(registry.counters(expiring(
          "meshd_proxy_upstream_limited_total",
          "Connections and HTTP requests rejected by a circuit breaker in the caller's service-defaults.",
          {"source", "destination", "limit"}))),
      inbound_limited(registry.counters(expiring(
          "meshd_proxy_inbound_limited_total",
          "Connections and HTTP requests that a local instance rejected at its MaxInboundConnections.",
          {"source", "destination"}))),
      client_limited(registry.counters(expiring(
          "meshd_proxy_client_limited_total",
          "Connections and HTTP requests of external clients that a limit per client address rejected or closed.",
          {"source", "listener", "limit"}))),
      ingress_accepted(registry.counters({
          "meshd_proxy_ingress_accepted_total",
          "External connections that passed a stage: proxy_header, tls (the handshake or ClientHello) or http (the first request).",
          {"source", "listener", "stage"}})),
      gateway{.requests = registry.counters(expiring(
          "meshd_gateway_requests_total",
          "HTTP requests by gateway, backend and result. The destination is GATEWAY:PORT if a request had no backend.",
          {"source", "destination", "result"})),
        .seconds = registry.histograms(expiring(
          "meshd_gateway_request_seconds",
          "Time from the HTTP request headers to the end of the response, by gateway and backend.",
          {"source", "destination"}), HistogramScale::latency()),
        .sent_bytes = registry.counters(expiring(
          "meshd_gateway_sent_bytes_total",
          "Bytes of HTTP request bodies, by gateway and backend.",
          {"source", "destination"})),
        .received_bytes = registry.counters(expiring(
          "meshd_gateway_received_bytes_total",
          "Bytes of HTTP response bodies, by gateway and backend.",
          {"source", "destination"}))},
      udp_datagrams(registry.counters(pairs("meshd_proxy_udp_datagrams_total", "UDP datagrams that entered or left a tunnel, by kind: sent or reply.", {"kind"}))),
      udp_dropped(registry.counters(pairs("meshd_proxy_udp_dropped_total", "UDP datagrams that were dropped, by reason code. Outbound includes the drops that the destination reported.", {"reason"}))),
      udp_flows(registry.gauges({.name = "meshd_proxy_udp_flows",
                                 .help = "UDP flows from (outbound) and to (inbound) this host's applications.",
                                 .labels = {"direction"}})),
      panics(registry.gauge({.name = "meshd_proxy_panic_services",
                             .help = "Services and subsets with so few healthy instances that all are used (PanicThreshold)."})),
      binds_failed(registry.gauge({.name = "meshd_proxy_binds_failed",
                                    .help = "Upstream and ingress listeners that could not be opened."})) {}

WorkerMetrics::WorkerMetrics(ProxyMetrics& metrics) : metrics_(metrics) {
  for (const Direction direction : {Direction::Outbound, Direction::Inbound}) {
    const std::string_view name = direction_name(direction);
    sides_[static_cast<std::size_t>(direction)] = {metrics.accepted.with({name}), metrics.open.with({name}),
                                                   metrics.setup_seconds.with({name})};
  }
}

void WorkerMetrics::accepted(Direction direction) const {
  side(direction).accepted.add();
  side(direction).open.add(1);
  metrics_.open_now.fetch_add(1, std::memory_order_relaxed);
}

void WorkerMetrics::closed(Direction direction, const std::string& source, const std::string& destination,
                           model::ReasonCode reason) {
  side(direction).open.add(-1);
  metrics_.open_now.fetch_sub(1, std::memory_order_relaxed);
  remembered(closed_, key_of(direction, source, destination) + static_cast<char>(reason),
             [&] { return metrics_.closed.with({direction_name(direction), source, destination, enum_text(reason)}); }).add();
}

void WorkerMetrics::tcp_call(Direction direction, const std::string& source, const std::string& destination, model::CallResult result) {
  remembered(tcp_calls_, key_of(direction, source, destination) + static_cast<char>(result),
             [&] { return metrics_.calls.with({direction_name(direction), source, destination, enum_text(result)}); }).add();
}

void WorkerMetrics::gateway_request(const std::string& gateway, const std::string& backend, const GatewayRequestEnd& end) {
  backend_key_.assign(gateway).append(1, '\0').append(backend).append(1, static_cast<char>(end.result));
  const BackendHandles& handles = remembered(backends_, backend_key_, [&] {
    return BackendHandles{metrics_.gateway.requests.with({gateway, backend, enum_text(end.result)}),
                          metrics_.gateway.seconds.with({gateway, backend}),
                          {metrics_.gateway.sent_bytes.with({gateway, backend}), metrics_.gateway.received_bytes.with({gateway, backend})}};
  });
  handles.requests.add();
  handles.seconds.observe(end.took);
  handles.bytes.sent_bytes.add(end.sent);
  handles.bytes.received_bytes.add(end.received);
}

void WorkerMetrics::audited(const std::string& source, const std::string& destination, model::ReasonCode reason) {
  remembered(audited_, key_of(Direction::Inbound, source, destination) + static_cast<char>(reason),
             [&] { return metrics_.audited.with({source, destination, enum_text(reason)}); }).add();
}

void WorkerMetrics::attempt_failed(const std::string& destination, model::ReasonCode reason) const {
  metrics_.attempt_failures.with({destination, enum_text(reason)}).add();
}

void WorkerMetrics::ejected(const std::string& destination, std::string_view cause) const { metrics_.ejections.with({destination, cause}).add(); }

void WorkerMetrics::handshake_failed(Direction direction, model::ReasonCode reason) const {
  metrics_.handshake_failures.with({direction_name(direction), enum_text(reason)}).add();
}

void WorkerMetrics::set_up(Direction direction, Duration took) const { side(direction).setup.observe(took); }

void WorkerMetrics::forget_handles() {
  pairs_.clear();
  http_.clear();
  std::erase_if(turns_, [](const auto& entry) { return entry.second.use_count() == 1; });  // the others have TurnHabits in use
  closed_.clear();
  tcp_calls_.clear();
  audited_.clear();
  backends_.clear();
}

PairHandles WorkerMetrics::pair(Direction direction, const std::string& source, const std::string& destination) {
  return remembered(pairs_, key_of(direction, source, destination), [&] {
    const std::string_view name = direction_name(direction);
    return PairHandles{metrics_.sent_bytes.with({name, source, destination}), metrics_.received_bytes.with({name, source, destination})};
  });
}

std::shared_ptr<HttpHandles> WorkerMetrics::http(Direction direction, const std::string& source, const std::string& destination) {
  return remembered(http_, key_of(direction, source, destination),
                    [&] { return std::make_shared<HttpHandles>(metrics_, direction, source, destination, pair(direction, source, destination)); });
}

std::shared_ptr<TurnHandles> WorkerMetrics::turns(Direction direction, const std::string& source, const std::string& destination) {
  if (turns_.size() >= kPairHandlesMax) std::erase_if(turns_, [](const auto& entry) { return entry.second.use_count() == 1; });
  return remembered(turns_, key_of(direction, source, destination),
                    [&] { return std::make_shared<TurnHandles>(metrics_, direction, source, destination); });
}

HttpHandles::HttpHandles(const ProxyMetrics& metrics, Direction direction, std::string source, std::string destination, PairHandles pair)
    : bytes(std::move(pair)),
      seconds(metrics.http_seconds.with({direction_name(direction), source, destination})),
      metrics_(metrics),
      direction_(direction),
      source_(std::move(source)),
      destination_(std::move(destination)) {}

void HttpHandles::count(ByCode& known, const CounterFamily& family, int code) const {
  auto found = std::find_if(known.begin(), known.end(), [code](const auto& one) { return one.first == code; });
  if (found == known.end()) found = known.insert(found, {code, family.with({direction_name(direction_), source_, destination_, std::to_string(code)})});
  found->second.add();
}

void HttpHandles::count_call(model::CallResult result) {
  std::optional<Counter>& counter = by_result_[static_cast<std::size_t>(result)];
  if (!counter) counter = metrics_.calls.with({direction_name(direction_), source_, destination_, enum_text(result)});
  counter->add();
}

void HttpHandles::observe(const TimeShares& shares) {
  const auto part = [this](std::string_view name) { return metrics_.http_times.with({source_, destination_, name}); };
  if (!times_) times_ = {part("mesh"), part("application"), part("network")};
  times_->mesh.observe(shares.mesh);
  times_->application.observe(shares.application);
  if (shares.network != Duration{}) times_->network.observe(shares.network);
}

}  // namespace mesh::proxy
