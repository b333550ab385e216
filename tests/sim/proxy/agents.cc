#include "tests/sim/proxy/agents.h"

#include <algorithm>
#include <array>

#include "agent/proxy/udp/ports.h"
#include "agent/proxy/usage/api_meter.h"
#include "agent/proxy/worker.h"
#include "net/tls/handshake.h"
#include "tests/sim/proxy/snapshots.h"

namespace mesh::proxy_sim {
namespace {

struct ClientProof final : proxy::CallerProof {
  [[nodiscard]] proxy::CallerFacts ask(const net::Stream&, const net::Endpoint&) const override {
    return {.uid = kClientUid};
  }
  [[nodiscard]] proxy::Below is_below(std::uint64_t, const std::string&) const override {
    return proxy::Below::No;
  }
};

bool is_taken(proxy::Breaker& breaker, proxy::BreakerKind kind) {
  if (!breaker.take(kind, 1)) return true;
  breaker.leave(kind);
  return false;
}

// Registering the metrics takes a tenth of a run, so each host keeps them from one run to the next.
struct HostMetrics {
  MetricRegistry registry;
  proxy::ProxyMetrics families{registry};
};

HostMetrics& metrics_of(std::size_t host) {
  static std::array<HostMetrics, kHostsMax> all;
  return all.at(host);
}

// The sum of the source's series that have this label value.
std::size_t source_metric(const std::string& name, std::string_view label) {
  double sum = 0;
  metrics_of(0).registry.each_of(name, [&](const MetricSample& sample) {
    const auto has_label = [label](const auto& pair) { return pair.second == label; };
    if (std::ranges::any_of(sample.labels, has_label)) sum += sample.value;
  });
  return static_cast<std::size_t>(sum);
}

SourceCounts total_counts() {
  return {.requests = source_metric("meshd_proxy_http_requests_total", "api"),
          .retries = source_metric("meshd_proxy_http_retries_total", "yes"),
          .failed_attempts = source_metric("meshd_proxy_attempt_failures_total", "api")};
}

}  // namespace

struct Agents::Host {
  Host(net::Loop& loop, net::HandshakePool& pool, proxy::ProxyMetrics& metrics,
       const proxy::WorkerOptions& options)
      : budgets(options.limits, 1, options.seed),
        worker(loop, options, {.primary = true, .reserved_paths = {}}, pool, proof, with_udp_ports(budgets),
               metrics) {}

  static proxy::SharedBudgets& with_udp_ports(proxy::SharedBudgets& shared) {
    shared.udp_ports = std::make_shared<proxy::UdpPorts>(proxy::UdpPorts::Options{});
    return shared;
  }

  ClientProof proof;
  proxy::SharedBudgets budgets;
  proxy::Worker worker;
  proxy::ProxySnapshot snapshot;
  bool draining = false;
};

struct Agents::Parts {
  const SourceCounts counts_before = total_counts();
  net::HandshakePool pool;
  net::Loop loop{"simulation"};
  std::vector<std::unique_ptr<Host>> hosts;
  std::size_t drained = 0;
  bool stopped = false;
};

Agents::Agents(const World& world) : world_(world), parts_(std::make_unique<Parts>()) {
  const Scenario& scenario = world.scenario;
  if (scenario.batches_sends) CHECK(parts_->loop.batch_sends().ok());
  for (std::size_t number = 0; number < scenario.hosts; ++number) {
    proxy::WorkerOptions options{.limits = {}, .seed = world.network.rng.next()};
    if (!scenario.settings.retains_bodies) options.limits.collected_bytes_max = 0;
    Host& host = *parts_->hosts.emplace_back(
        std::make_unique<Host>(parts_->loop, parts_->pool, metrics_of(number).families, options));
    if (scenario.settings.collects_bodies)
      host.budgets.api_meter = std::make_shared<proxy::ApiMeter>(metrics_of(number).registry);
    const SocketAddress outbound{kLoopback, static_cast<std::uint16_t>(kOutboundPort + number)};
    CHECK(host.worker.listeners().listen(to_address(outbound), to_address(mesh_address(number))).ok());
    host.snapshot = make_snapshot(scenario, number);
  }
  publish();
}

Agents::~Agents() = default;

void Agents::run(Duration at_most) {
  parts_->stopped = false;
  parts_->loop.run_until([this] { return parts_->stopped; }, at_most);
}

void Agents::stop() {
  parts_->loop.post([this] { parts_->stopped = true; });
}

void Agents::publish() {
  for (std::size_t number = 0; number < parts_->hosts.size(); ++number) {
    Host& host = *parts_->hosts[number];
    update_snapshot(host.snapshot, world_.scenario, number, world_.clock.now());
    parts_->loop.post([&host, next = std::make_shared<const proxy::ProxySnapshot>(host.snapshot)] {
      host.worker.take(next);
    });
  }
}

void Agents::drain(std::size_t number, Time deadline) {
  Host& host = *parts_->hosts[number];
  if (std::exchange(host.draining, true)) return;
  parts_->loop.post([this, &host, deadline] {
    host.worker.stop_accepting();
    host.worker.connections().drain(proxy::ConnectionTable::Scope::All,
                                    parts_->loop.now() + (deadline - world_.clock.now()),
                                    [this] { ++parts_->drained; });
  });
}

bool Agents::drain_all(Duration at_most) {
  for (std::size_t number = 0; number < parts_->hosts.size(); ++number)
    drain(number, world_.clock.now() + 2 * at_most);
  return parts_->loop.run_until([this] { return parts_->drained == parts_->hosts.size(); }, at_most);
}

std::vector<std::string> Agents::resources_in_use(bool connections) const {
  using proxy::BreakerKind;
  std::vector<std::string> used;
  for (std::size_t number = 0; number < parts_->hosts.size(); ++number) {
    Host& host = *parts_->hosts[number];
    proxy::SharedBudgets& budgets = host.budgets;
    const auto note = [&](bool in_use, std::string_view what) {
      if (in_use) used.push_back(fmt::format("{} on host {}", what, number));
    };
    const proxy::Party party{"web", "api"};
    const auto breaker = budgets.breakers.of(party.name());
    note(is_taken(*breaker, BreakerKind::Requests), "a request of the circuit breaker");
    note(is_taken(*breaker, BreakerKind::PendingRequests), "a pending request of the circuit breaker");
    note(is_taken(*breaker, BreakerKind::Connections), "a connection of the circuit breaker");
    for (std::size_t instance = 0; instance < world_.scenario.instances.size(); ++instance)
      note(is_taken(*budgets.inbound.of(instance_id(instance)), BreakerKind::Connections), "an inbound slot");
    proxy::WorkerContext& context = host.worker.context();
    if (const std::size_t quota = context.limits().collected_bytes_max; quota != 0)
      note(!context.collected_bodies().has_room("", quota - 1), "the quota of collected bodies");
    note(number == 0 && retains_a_body(), "the quota of retained bodies");
    note(budgets.queue->total() != 0, "the buffer budget");
    note(budgets.queue->windows.used != 0, "the budget of HTTP/2 windows");
    proxy::OpenCalls calls;
    for (const proxy::Connection* connection : host.worker.connections().all())
      connection->add_open_calls(calls);
    note(std::ranges::any_of(calls.counts(), [](const auto& row) { return !row.first.outside; }),
         "a running call");
    if (!connections) continue;
    note(metrics_of(number).families.open_now != 0, "a connection");
    note(!budgets.connections.take(party, 1).ok(), "the connection budget");
  }
  return used;
}

bool Agents::retains_a_body() const {
  proxy::WorkerContext& context = parts_->hosts.front()->worker.context();
  const std::size_t quota = context.limits().collected_bytes_max / 2;
  return quota != 0 && !context.retained_bodies().has_room("", quota - 1);
}

SourceCounts Agents::counts() const {
  const SourceCounts now = total_counts();
  const SourceCounts& before = parts_->counts_before;
  return {now.requests - before.requests, now.retries - before.retries,
          now.failed_attempts - before.failed_attempts};
}

}  // namespace mesh::proxy_sim
