#include "agent/proxy/proxy.h"

#include <atomic>

#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/usage/api_meter.h"
#include "agent/proxy/worker.h"
#include "base/clock.h"
#include "base/hash.h"
#include "net/crypto/crypto.h"
#include "net/socket/kept_sockets.h"

namespace mesh::proxy {

namespace {

std::size_t share_of(std::size_t limit, std::size_t workers) { return (limit + workers - 1) / workers; }

ProxyLimits limits_of_worker(ProxyLimits limits, std::size_t workers) {
  limits.pooled_max = share_of(std::min(limits.pooled_max, limits.connections_max / 16), workers);
  limits.inbound_pending_max = share_of(limits.inbound_pending_max, workers);
  limits.outbound_pending_max = share_of(limits.outbound_pending_max, workers);
  limits.client_bytes_max = share_of(limits.client_bytes_max, workers);
  return limits;
}

// Not ProxyOptions::seed, which trace IDs reveal.
std::uint64_t secret_seed() { return xxh3_64(net::random_bytes(sizeof(std::uint64_t))); }

// The process before may have had more workers. The kernel would go on giving their sockets a share of the connections.
void close_surplus_listeners(const net::Endpoint& shared) {
  while (net::take_kept_socket(shared, {.reuse_port = true})) {
  }
}

}  // namespace

Proxy::Proxy(std::span<net::Loop* const> loops, const ProxyOptions& options, net::HandshakePool& pool,
             const CallerProof& proof, MetricRegistry& registry)
    : options_(options), metrics_(std::make_unique<ProxyMetrics>(registry)), budgets_(std::make_unique<SharedBudgets>(options.limits, loops.size(), secret_seed())) {
  CHECK(!loops.empty(), "a proxy without workers");
  budgets_->api_meter = std::make_shared<ApiMeter>(registry);
  registry.gauge_function({"meshd_proxy_queued_bytes", "Bytes buffered in the proxy for slow readers."},
                          [queue = budgets_->queue] { return static_cast<double>(queue->total()); });
  WorkerOptions worker{limits_of_worker(options.limits, loops.size()), options.seed, true, options.reserved_paths};
  worker.limits.outbound_pending_max = options.limits.outbound_pending_max;  // all that comes by an upstream's own address is the first one's
  for (net::Loop* loop : loops) {
    workers_.push_back(std::make_shared<Worker>(*loop, worker, pool, proof, *budgets_, *metrics_));
    worker.makes_binds = false;
    worker.limits = limits_of_worker(options.limits, loops.size());
    ++worker.seed;
  }
}

Proxy::~Proxy() = default;

Status Proxy::start() {
  inbound_ = options_.inbound;
  for (const auto& worker : workers_) {
    MESH_TRY_STATUS(worker->listen(options_.outbound, inbound_));
    inbound_ = worker->inbound().local();  // port 0: the others share what the first one got
    budgets_->own_listeners.push_back(worker->outbound().local());
  }
  budgets_->own_listeners.push_back(inbound_);
  close_surplus_listeners(inbound_);
  return {};
}

Result<std::uint16_t> Proxy::listen_ipv6() {
  std::uint16_t shared = 0;
  for (const auto& worker : workers_) {
    MESH_TRY(port, worker->listen_ipv6(shared));
    shared = port;
  }
  close_surplus_listeners(budgets_->own_listeners.emplace_back(*net::IpAddress::parse("::1"), shared));
  return shared;
}

void Proxy::post(const std::shared_ptr<Worker>& worker, UniqueFunction<void(Worker&)> task) {
  worker->loop().post([weak = std::weak_ptr(worker), task = std::move(task)]() mutable {
    if (const auto alive = weak.lock()) task(*alive);
  });
}

void Proxy::forget_metric_handles() const {
  for (const auto& worker : workers_) post(worker, [](Worker& each) { each.metrics().forget_handles(); });
}

void Proxy::publish(ProxySnapshotPtr snapshot) {
  CHECK(snapshot != nullptr);
  for (const auto& worker : workers_) post(worker, [snapshot](Worker& each) { each.take(snapshot); });
}

void Proxy::stop_serving(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  drain_workers(&Worker::stop_serving, deadline, std::move(where), std::move(on_drained));
}

void Proxy::drain(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  drain_workers(&Worker::drain, deadline, std::move(where), std::move(on_drained));
}

void Proxy::drain_workers(Drain how, MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  struct Rest {
    Rest(std::size_t count, net::LoopRef loop, UniqueFunction<void()> fn)
        : workers(count), where(std::move(loop)), on_drained(std::move(fn)) {}
    std::atomic<std::size_t> workers;
    net::LoopRef where;
    UniqueFunction<void()> on_drained;
  };
  auto rest = std::make_shared<Rest>(workers_.size(), std::move(where), std::move(on_drained));
  for (const auto& worker : workers_)
    post(worker, [rest, how, deadline](Worker& each) {
      (each.*how)(deadline, [rest] {
        if (--rest->workers == 0) (void)rest->where.post(std::move(rest->on_drained));
      });
    });
}

void Proxy::hand_over(MonoTime deadline, net::LoopRef where, UniqueFunction<void(std::vector<HandedConnection>)> done) {
  struct All {  // belongs to `where`
    std::size_t workers;
    UniqueFunction<void(std::vector<HandedConnection>)> done;
    std::vector<HandedConnection> handed{};
  };
  auto all = std::make_shared<All>(All{workers_.size(), std::move(done)});
  for (const auto& worker : workers_)
    post(worker, [all, where, deadline](Worker& each) {
      each.hand_over(deadline, [all, where](std::vector<HandedConnection> handed) {
        (void)where.post([all, handed = std::move(handed)]() mutable {
          std::move(handed.begin(), handed.end(), std::back_inserter(all->handed));
          if (--all->workers == 0) all->done(std::move(all->handed));
        });
      });
    });
}

void Proxy::take_over(std::vector<HandedConnection> handed) {
  for (std::size_t n = 0; n < handed.size(); ++n) workers_[n % workers_.size()]->take_over(std::move(handed[n]));
}

std::size_t Proxy::open_connections() const { return metrics_->open_now.load(std::memory_order_relaxed); }

const std::vector<net::Endpoint>& Proxy::own_listeners() const { return budgets_->own_listeners; }

bool Proxy::has_unopened_listener() const { return metrics_->any_bind_failed; }

std::shared_ptr<Taps> Proxy::taps() const { return budgets_->taps; }

model::CanaryReport Proxy::take_canary_report() { return budgets_->canaries.take(); }

void Proxy::take_flows(const net::LoopRef& where, const std::function<void(FlowTally::Taken)>& take) const {
  for (const auto& worker : workers_) {
    if (!worker->admission().flows().has_more()) continue;
    post(worker, [where, take](Worker& each) {
      (void)where.post([take, taken = each.admission().flows().take(wall_now())]() mutable { take(std::move(taken)); });
    });
  }
}

void Proxy::enable_call_tally() const {
  for (const auto& worker : workers_) post(worker, [](Worker& each) { each.call_tally().enable(); });
}

void Proxy::take_calls(const net::LoopRef& where, UniqueFunction<void(std::vector<model::PairCounts>)> done) const {
  struct All {  // belongs to `where`
    std::size_t workers;
    UniqueFunction<void(std::vector<model::PairCounts>)> done;
    std::vector<model::PairCounts> pairs{};
  };
  auto all = std::make_shared<All>(All{workers_.size(), std::move(done)});
  for (const auto& worker : workers_)
    post(worker, [all, where](Worker& each) {
      (void)where.post([all, pairs = each.call_tally().take(*each.snapshot())]() mutable {
        std::move(pairs.begin(), pairs.end(), std::back_inserter(all->pairs));
        if (--all->workers == 0) all->done(std::move(all->pairs));
      });
    });
}

ClusterRates& Proxy::cluster_rates() { return budgets_->cluster_rates; }

ApiMeter& Proxy::api_meter() { return *budgets_->api_meter; }

// From worker to worker, each adding its own.
struct Proxy::Listing {
  ConnectionQuery query;
  std::vector<std::pair<net::LoopRef, std::weak_ptr<Worker>>> left;
  net::LoopRef where;
  UniqueFunction<void(model::LiveConnections)> done;
  model::LiveConnections found{};
};

void Proxy::list_next(std::unique_ptr<Listing> listing) {
  if (listing->left.empty()) {
    const net::LoopRef where = listing->where;
    (void)where.post([listing = std::move(listing)] { listing->done(std::move(listing->found)); });
    return;
  }
  const auto [loop, next] = std::move(listing->left.back());
  listing->left.pop_back();
  (void)loop.post([next = next, listing = std::move(listing)]() mutable {
    if (const auto worker = next.lock()) worker->list(listing->query, listing->found);
    list_next(std::move(listing));
  });
}

void Proxy::list_connections(ConnectionQuery query, net::LoopRef where, UniqueFunction<void(model::LiveConnections)> done) const {
  auto listing = std::make_unique<Listing>(Listing{std::move(query), {}, std::move(where), std::move(done)});
  for (const auto& worker : workers_) listing->left.emplace_back(worker->loop().ref(), worker);
  list_next(std::move(listing));
}

void Proxy::probe(std::vector<ProbeTarget> targets, net::LoopRef where, ProbesDone done) const {
  ProbesDone reply = [where = std::move(where), done = std::move(done)](std::vector<ProbeResult> results) mutable {
    (void)where.post([done = std::move(done), results = std::move(results)]() mutable { done(std::move(results)); });
  };
  post(workers_.back(), [targets = std::move(targets), reply = std::move(reply)](Worker& worker) mutable {
    worker.probes().run(std::move(targets), std::move(reply));
  });
}

const RecentFailures& Proxy::failures() const { return budgets_->failures; }

std::vector<int> Proxy::outbound_descriptors() const {
  std::vector<int> all;
  for (const auto& worker : workers_) all.push_back(worker->outbound().descriptor());
  return all;
}

std::vector<net::Endpoint> Proxy::outbound_addresses() const {
  std::vector<net::Endpoint> all;
  for (const auto& worker : workers_) all.push_back(worker->outbound().local());
  return all;
}

}  // namespace mesh::proxy
