#include "agent/proxy/proxy.h"

#include <algorithm>
#include <atomic>
#include <ranges>

#include "agent/proxy/telemetry/open_flows.h"
#include "agent/proxy/udp/ports.h"
#include "agent/proxy/usage/api_meter.h"
#include "agent/proxy/worker.h"
#include "base/clock.h"
#include "base/hash.h"
#include "net/crypto/crypto.h"
#include "net/host/own_address.h"
#include "net/http/keep_alive.h"
#include "net/socket/kept_sockets.h"

namespace mesh::proxy {

namespace {

std::size_t share_of(std::size_t limit, std::size_t workers) { return (limit + workers - 1) / workers; }

ProxyLimits limits_of_worker(ProxyLimits limits, std::size_t workers) {
  limits.pooled_max = share_of(std::min(limits.pooled_max, limits.connections_max / 16), workers);
  limits.parked_max = share_of(std::min(limits.parked_max, limits.connections_max / 16), workers);
  limits.workers = static_cast<std::uint32_t>(workers);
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

// Collects a part from each worker on `where`, and passes all their elements to `done`.
template <class T>
class Gather {
 public:
  using Done = UniqueFunction<void(std::vector<T>)>;
  Gather(std::size_t workers, net::LoopRef where, Done done) : where_(std::move(where)), state_(std::make_shared<State>(State{workers, std::move(done)})) {}

  // Once for each worker, on its loop.
  void add(std::vector<T> part) const {
    (void)where_.post([state = state_, part = std::move(part)]() mutable {
      std::ranges::move(part, std::back_inserter(state->all));
      if (--state->missing == 0) std::exchange(state->done, nullptr)(std::move(state->all));
    });
  }

 private:
  struct State {
    std::size_t missing;
    Done done;
    std::vector<T> all{};
  };
  net::LoopRef where_;
  std::shared_ptr<State> state_;
};

}  // namespace

Proxy::Proxy(std::span<net::Loop* const> loops, const ProxyOptions& options, net::HandshakePool& pool,
             const CallerProof& proof, MetricRegistry& registry)
    : options_(options), metrics_(std::make_unique<ProxyMetrics>(registry)), budgets_(std::make_unique<SharedBudgets>(options.limits, loops.size(), secret_seed())) {
  CHECK(!loops.empty(), "a proxy without workers");
  budgets_->api_meter = std::make_shared<ApiMeter>(registry);
  budgets_->udp_ports = UdpPorts::create(options.udp_ports_file, options.limits.connections_max, options.limits.udp_reply_wait);
  registry.gauge_function({"meshd_proxy_queued_bytes", "Bytes buffered in the proxy for slow readers."},
                          [queue = budgets_->queue] { return static_cast<double>(queue->total()); });
  registry.gauge_function({"meshd_proxy_queued_bytes_max", "Memory budget for slow readers (limits.buffer_mib)."},
                          [queue = budgets_->queue] { return static_cast<double>(queue->capacity.load()); });
  WorkerOptions worker{limits_of_worker(options.limits, loops.size()), options.seed};
  worker.limits.outbound_pending_max = options.limits.outbound_pending_max;  // all that comes by an upstream's own address is the first one's
  for (net::Loop* loop : loops) {
    workers_.push_back(std::make_shared<Worker>(*loop, worker, ListenerOptions{workers_.empty(), options.reserved_paths}, pool, proof, *budgets_, *metrics_));
    worker.limits = limits_of_worker(options.limits, loops.size());
    ++worker.seed;
  }
  workers_.front()->carry(options.datagrams);
}

Proxy::~Proxy() = default;

Status Proxy::start() {
  inbound_ = options_.inbound;
  for (const auto& worker : workers_) {
    MESH_TRY_STATUS(worker->listeners().listen(options_.outbound, inbound_));
    inbound_ = worker->listeners().inbound().local();  // port 0: the others share what the first one got
    budgets_->own_listeners.push_back(worker->listeners().outbound().local());
  }
  budgets_->own_listeners.push_back(inbound_);
  close_surplus_listeners(inbound_);
  return {};
}

Result<std::uint16_t> Proxy::listen_ipv6() {
  ListenerManager& first = workers_.front()->listeners();
  // With a port number that is free on 127.0.0.1, this listener could take another application's connections to
  // `localhost`. An inherited listener keeps its port all the same, because connections may be waiting there.
  const bool inherited = net::has_kept_socket({net::ipv6_loopback(), 0}, {.reuse_port = true});
  auto opened = first.listen_ipv6(inherited ? std::uint16_t{0} : first.outbound().local().address().port);
  if (!opened.ok()) opened = first.listen_ipv6(0);
  MESH_TRY(shared, std::move(opened));
  for (const auto& worker : workers_ | std::views::drop(1))
    if (auto port = worker->listeners().listen_ipv6(shared); !port.ok()) return port;
  close_surplus_listeners(budgets_->own_listeners.emplace_back(net::ipv6_loopback(), shared));
  return shared;
}

void Proxy::post(const std::shared_ptr<Worker>& worker, UniqueFunction<void(Worker&)> task) {
  worker->context().loop().post([weak = std::weak_ptr(worker), task = std::move(task)]() mutable {
    if (const auto alive = weak.lock()) task(*alive);
  });
}

void Proxy::forget_metric_handles() const {
  for (const auto& worker : workers_) post(worker, [](Worker& each) { each.context().metrics().forget_handles(); });
}

void Proxy::publish(ProxySnapshotPtr snapshot) {
  CHECK(snapshot != nullptr);
  for (const auto& worker : workers_) post(worker, [snapshot](Worker& each) { each.take(snapshot); });
}

void Proxy::release_workers(const ProxySnapshot& snapshot, std::string_view instance_id) const {
  if (const LocalInstance* const instance = find_instance(snapshot, instance_id))
    for (const auto& [port, address] : instance->dial) budgets_->keep_alive->forget_capacity(address);
}

// Runs every ConnectionTable::Scope but the last. The workers take each step together, because an application's next connection may reach any of them.
void Proxy::stop_serving(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  const auto step = [this, deadline, where](ConnectionTable::Scope scope, UniqueFunction<void()> next) {
    const Gather<char> drained(workers_.size(), where, [done = std::move(next)](const std::vector<char>&) mutable { done(); });
    for (const auto& worker : workers_)
      post(worker, [drained, scope, deadline](Worker& each) { each.connections().drain(scope, deadline, [drained] { drained.add({}); }); });
  };
  auto await_young = [step, next = std::move(on_drained)]() mutable { step(ConnectionTable::Scope::Young, std::move(next)); };
  auto await_old = [step, next = std::move(await_young)]() mutable { step(ConnectionTable::Scope::Old, std::move(next)); };
  drain_workers(true, deadline, std::move(where), std::move(await_old));
}

void Proxy::drain(MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  drain_workers(false, deadline, std::move(where), std::move(on_drained));
}

void Proxy::drain_workers(bool only_public, MonoTime deadline, net::LoopRef where, UniqueFunction<void()> on_drained) {
  const Gather<char> drained(workers_.size(), std::move(where), [done = std::move(on_drained)](const std::vector<char>&) mutable { done(); });
  for (const auto& worker : workers_)
    post(worker, [drained, only_public, deadline](Worker& each) {
      only_public ? each.listeners().close_public() : each.stop_accepting();
      each.connections().drain(only_public ? ConnectionTable::Scope::FromElsewhere : ConnectionTable::Scope::All, deadline, [drained] { drained.add({}); });
    });
}

void Proxy::hand_over(MonoTime deadline, net::LoopRef where, UniqueFunction<void(std::vector<HandedConnection>)> done) {
  const Gather<HandedConnection> all(workers_.size(), std::move(where), std::move(done));
  for (const auto& worker : workers_)
    post(worker, [all, deadline](Worker& each) {
      each.stop_accepting();
      each.handover().send_together(deadline, [all](std::vector<HandedConnection> batch, bool) { all.add(std::move(batch)); });
    });
}

void Proxy::take_over(std::vector<HandedConnection> handed) {
  for (std::size_t n = 0; n < handed.size(); ++n) workers_[n % workers_.size()]->handover().receive(std::move(handed[n]));
}

void Proxy::retire(const net::LoopRef& where, UniqueFunction<void(std::vector<HandedConnection>)> on_movable, UniqueFunction<void()> on_empty) {
  const Gather<char> emptied(workers_.size(), where, [done = std::move(on_empty)](const std::vector<char>&) mutable { done(); });
  const auto move = std::make_shared<decltype(on_movable)>(std::move(on_movable));  // called on `where` only
  const auto forward = [move, emptied, where](std::vector<HandedConnection> batch, bool last) {
    if (!batch.empty()) (void)where.post([move, moved = std::move(batch)]() mutable { (*move)(std::move(moved)); });
    if (last) emptied.add({});
  };
  for (const auto& worker : workers_)
    post(worker, [forward](Worker& each) {
      each.stop_accepting();
      each.handover().send_gradually(forward);
    });
}

void Proxy::retire_by(MonoTime deadline) {
  for (const auto& worker : workers_) post(worker, [deadline](Worker& each) { each.connections().hold(deadline); });
}

void Proxy::adopt(std::vector<HandedConnection> connections) {
  std::vector<std::vector<HandedConnection>> shares(workers_.size());
  for (HandedConnection& connection : connections) shares[adopted_++ % shares.size()].push_back(std::move(connection));
  for (std::size_t n = 0; n < shares.size(); ++n)
    post(workers_[n], [share = std::move(shares[n])](Worker& worker) mutable {
      for (HandedConnection& connection : share) worker.handover().receive(std::move(connection));
    });
}

void Proxy::forward(ForwardedClient client) {
  post(workers_[adopted_++ % workers_.size()], [request = std::move(client)](Worker& worker) mutable { worker.forward(std::move(request)); });
}

void Proxy::take_udp(net::LoopRef where, UniqueFunction<void(HandedUdp)> done) {
  post(workers_.front(), [loop = std::move(where), next = std::move(done)](Worker& worker) mutable {
    (void)loop.post([last = std::move(next), handed = worker.udp_handover().take()]() mutable { last(std::move(handed)); });
  });
}

void Proxy::await_udp() { budgets_->udp_ports->set_awaited(true); }

void Proxy::adopt_udp(HandedUdp handed) {
  post(workers_.front(), [udp = std::move(handed)](Worker& worker) mutable { worker.udp_handover().receive(std::move(udp)); });
}

void Proxy::watch_direct_listeners(net::LoopRef where, std::function<void(DirectListenerStates)> on_change) const {
  post(workers_.front(), [loop = std::move(where), report = std::move(on_change)](Worker& worker) {
    worker.listeners().watch_direct([loop, report](const DirectListenerStates& states) { (void)loop.post([report, states] { report(states); }); });
  });
}

std::size_t Proxy::open_connections() const { return metrics_->open_now.load(std::memory_order_relaxed); }

std::size_t Proxy::queued_bytes() const { return budgets_->queue->total(); }

void Proxy::set_queued_bytes_max(std::size_t bytes) { budgets_->queue->resize(bytes); }

const std::vector<net::Endpoint>& Proxy::own_listeners() const { return budgets_->own_listeners; }

bool Proxy::has_unopened_listener() const { return metrics_->any_bind_failed; }

std::shared_ptr<Taps> Proxy::taps() const { return budgets_->taps; }

model::CanaryReport Proxy::take_canary_report() { return budgets_->canaries.take(); }

void Proxy::take_flows(const net::LoopRef& where, const std::function<void(FlowTally::Taken)>& take) const {
  for (const auto& worker : workers_) {
    Admission& admission = worker->context().admission();
    const auto report = [take, open = admission.open_flows().collected()](FlowTally::Taken taken, std::optional<OpenFlows> listed) {
      if (listed) *open = std::move(*listed);
      open->append_to(taken, wall_now());
      if (!taken.flows.empty() || taken.left_out != 0) take(std::move(taken));
    };
    if (!admission.flows().has_more() && !admission.open_flows().may_have_changed()) {  // no need to wake the worker
      if (!admission.open_flows().collected()->empty()) (void)where.post([report] { report({}, {}); });
      continue;
    }
    post(worker, [where, report](Worker& each) {
      FlowTally& tally = each.context().admission().flows();
      FlowTally::Taken taken = tally.has_more() ? tally.take(wall_now()) : FlowTally::Taken();
      OpenFlows open = each.context().admission().open_flows().list();
      (void)where.post([report, all = std::move(taken), listed = std::move(open)]() mutable { report(std::move(all), std::move(listed)); });
    });
  }
}

void Proxy::enable_call_tally() const {
  for (const auto& worker : workers_) post(worker, [](Worker& each) { each.context().call_tally().enable(); });
}

void Proxy::take_calls(const net::LoopRef& where, UniqueFunction<void(std::vector<model::PairCounts>)> done) const {
  const Gather<model::PairCounts> all(workers_.size(), where, std::move(done));
  for (const auto& worker : workers_) post(worker, [all](Worker& each) { all.add(each.take_calls()); });
}

ClusterRates& Proxy::cluster_rates() { return budgets_->cluster_rates; }

ApiMeter& Proxy::api_meter() { return *budgets_->api_meter; }

void Proxy::list_connections(ConnectionQuery query, net::LoopRef where, UniqueFunction<void(model::LiveConnections)> done) const {
  const auto matches = std::make_shared<std::atomic<std::size_t>>(0);
  const Gather<model::LiveConnection> all(workers_.size(), std::move(where), [matches, done = std::move(done)](std::vector<model::LiveConnection> listed) mutable {
    model::LiveConnections found;
    found.connections = std::move(listed);
    found.total = *matches;
    done(std::move(found));
  });
  for (const auto& worker : workers_)
    post(worker, [all, matches, query](Worker& each) {
      std::vector<model::LiveConnection> listed;
      for (const Connection* connection : each.connections().all()) {
        if (!query.source.empty() && query.source != connection->source()) continue;
        if (!query.destination.empty() && query.destination != connection->destination()) continue;
        if (query.waiting && connection->live().waiting == Duration{}) continue;
        if (++*matches <= kConnectionsListedMax) listed.push_back(connection->live());
      }
      all.add(std::move(listed));
    });
}

void Proxy::watch_calls(net::LoopRef where, UniqueFunction<void(std::vector<model::CallActivity>)> done) const {
  const Gather<model::CallActivity> all(workers_.size(), std::move(where), std::move(done));
  for (const auto& worker : workers_)
    post(worker, [all](Worker& each) {
      OpenCalls open;
      for (const Connection* connection : each.connections().all()) connection->add_open_calls(open);
      WorkerContext& context = each.context();
      all.add({context.call_watch().report(open, *context.snapshot(), context.loop().now())});
    });
}

void Proxy::probe(std::vector<ProbeTarget> targets, net::LoopRef where, ProbesDone done) const {
  ProbesDone reply = [where = std::move(where), done = std::move(done)](std::vector<ProbeResult> results) mutable {
    (void)where.post([done = std::move(done), results = std::move(results)]() mutable { done(std::move(results)); });
  };
  post(workers_.back(), [targets = std::move(targets), reply = std::move(reply)](Worker& worker) mutable {
    worker.probes().run(std::move(targets), std::move(reply));
  });
}

void Proxy::track_refusals(std::vector<PinnedDial> inherited, net::LoopRef where, std::function<void(std::vector<PinnedDial>)> on_list) {
  RefusalTracker::Observer observer;
  observer.on_list = [loop = std::move(where), report = std::move(on_list)](std::vector<PinnedDial> dials) {
    (void)loop.post([report, list = std::move(dials)]() mutable { report(std::move(list)); });
  };
  observer.on_refusing = [this](model::InstanceHash instance, const std::string& port) {
    for (const auto& worker : workers_)
      post(worker, [instance, port](Worker& each) {
        for (Connection* connection : each.connections().all()) connection->on_instance_down(instance, port);
      });
  };
  workers_.front()->track_refusals(std::move(observer), std::move(inherited));
  budgets_->on_unreachable = [this](PinnedDial dial, model::ReasonCode reason) {
    post(workers_.front(), [failed = std::move(dial), reason](Worker& worker) { worker.suspect(failed, reason); });
  };
}

const RecentFailures& Proxy::failures() const { return budgets_->failures; }

const TlsFailures& Proxy::tls_failures() const { return budgets_->tls_failures; }

std::vector<int> Proxy::outbound_descriptors() const {
  std::vector<int> all;
  for (const auto& worker : workers_) all.push_back(worker->listeners().outbound().descriptor());
  return all;
}

std::vector<net::Endpoint> Proxy::outbound_addresses() const {
  std::vector<net::Endpoint> all;
  for (const auto& worker : workers_) all.push_back(worker->listeners().outbound().local());
  return all;
}

}  // namespace mesh::proxy
