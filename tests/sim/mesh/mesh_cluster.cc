#include "tests/sim/mesh/mesh_cluster.h"

#include <algorithm>
#include <utility>

#include "agent/state/catalog_link.h"
#include "tests/sim/mesh/partial_catalog.h"
#include "tests/sim/outcome.h"

namespace mesh::sim {
namespace {

constexpr Duration kLook = milliseconds(10);
constexpr Duration kKnownWithin = seconds(1);
constexpr Duration kRest = seconds(3);
constexpr std::string_view kLastService = "last";
// A write that was under way when the faults ended is given up after kSyncWriteTimeout, and the next try waits for
// kSyncBackoffMax at most; before that there must be a leader, and the agent a connection.
constexpr Duration kSettledWithin = agent::kSyncWriteTimeout + agent::kSyncBackoffMax + seconds(10);

raft::Configuration founders(HostId servers) {
  raft::Configuration out;
  for (HostId host = 0; host < servers; ++host) out.voters.push_back(id_of(host));
  return out;
}

template <class Row>
bool is_row(const Row* row, const Row& wanted) {
  if (row == nullptr) return false;
  Row bare = *row;
  bare.create_index = bare.modify_index = 0;
  return bare == wanted;
}

// All that runs there and nothing else. What checks say besides their status may come later.
bool is_told(const agent::LocalState& local, const model::Catalog& catalog) {
  const model::NodeId& id = local.node().id;
  const std::vector<const model::ServiceInstance*> instances = catalog.instances_on(id);
  const auto owned = static_cast<std::size_t>(std::count_if(instances.begin(), instances.end(), [](const auto* one) { return one->owner == model::Owner::Agent; }));
  bool out = is_row(catalog.node(id), local.node()) && owned == local.services().size() &&
             catalog.checks_on(id).size() == local.checks().size();
  for (const auto& [key, service] : local.services()) out = out && is_row(catalog.instance(id, key), service.instance);
  for (const auto& [key, check] : local.checks()) {
    const model::Check* row = catalog.check(id, key);
    model::Check wanted = check.row;
    if (row != nullptr) wanted.output = row->output;
    out = out && is_row(row, wanted);
  }
  return out;
}

// What the product logs, as lines of the trace.
class TraceSink final : public LogSink {
 public:
  void write(LogLevel, std::string_view line) override {
    if (queue != nullptr) TRACE(*queue, "  log: {}", line);
  }
  const EventQueue* queue = nullptr;
};
TraceSink& trace_sink() {
  static TraceSink sink;
  return sink;
}

}  // namespace

MeshCluster::MeshCluster(std::uint64_t seed, const Cuts& cuts)
    : seed_(seed), rng_(seed), profile_(draw_cut(rng_, cuts, draw_mesh_profile)),
      network_(queue_, rng_.fork(), profile_.cluster.network, servers(),
               [this](HostId from, HostId to, Bytes message) { servers_[to]->on_packet(from, std::move(message)); }),
      rpc_(queue_, network_, rng_.fork(), profile_.stream_bytes), raft_checker_(profile_.cluster.servers),
      services_(profile_.cluster.servers), faults_(queue_, network_, *this, rng_.fork(), profile_.cluster.faults, cuts) {
  trace_sink().queue = &queue_;
  set_log_sink(&trace_sink());
  set_log_level(trace().on() ? LogLevel::Info : LogLevel::Error);
  const Surroundings around{queue_, network_, raft_checker_, profile_.cluster, hooks_};
  for (HostId host = 0; host < profile_.cluster.servers; ++host)
    servers_.push_back(std::make_unique<Server>(around, host, rng_.fork(), founders(profile_.cluster.servers)));
  for (HostId host = profile_.cluster.servers; host < servers(); ++host)
    agents_.push_back(std::make_unique<MeshAgent>(MeshAgent::Around{queue_, rpc_, checker_, profile_}, host, rng_.fork()));
}

MeshCluster::~MeshCluster() { trace_sink().queue = nullptr; }

MeshReport MeshCluster::run() {
  TRACE(queue_, "seed {}: {}", seed_, describe(profile_));
  for (HostId host = 0; host < servers(); ++host) start(host);
  faults_.start();
  now_and_then(profile_.change_every, &MeshCluster::change);
  now_and_then(profile_.meddle_every, &MeshCluster::meddle);
  now_and_then(profile_.break_every, &MeshCluster::break_connection);
  queue_.run_until(queue_.now() + profile_.cluster.faults_for);
  heal();
  MeshReport report{.seed = seed_};
  report.settled_after = await("settled", kSettledWithin, &MeshCluster::unsettled);
  queue_.run_until(queue_.now() + kWriteTime);  // somebody's last write may still come
  (void)await("settled", kSettledWithin, &MeshCluster::unsettled);
  check_rest();
  for (const auto& each : agents_) each->use(model::Topic::service(kLastService));
  draw_agent().add_service(std::string(kLastService));
  report.known_after = await("all know of a service", kKnownWithin, &MeshCluster::ignorant);
  report.virtual_time = queue_.now().time_since_epoch();
  report.actions_total = queue_.actions_total();
  report.agents = profile_.agents;
  report.changes = checker_.changes_total();
  report.leaders = raft_checker_.leaders_total();
  return report;
}

void MeshCluster::heal() {
  TRACE(queue_, "the faults end");
  stormy_ = false;
  profile_.cluster.disk = DiskProfile{};
  profile_.cluster.driver.fail_ppm = 0;
  profile_.cache_lost_ppm = 0;
  network_.set_profile(calm_network());
  for (const auto& each : agents_) each->end_faults();
  faults_.stop();
}

// --- processes

bool MeshCluster::up(HostId host) const {
  return is_server(host) ? servers_[host]->up() : agents_[host - profile_.cluster.servers]->up();
}

void MeshCluster::start(HostId host) {
  if (!is_server(host)) return agent(host).start();
  servers_[host]->start();
  services_[host] = std::make_unique<MeshServer>(
      MeshServer::Parts{queue_, *servers_[host], host, profile_.cluster.servers, rpc_, checker_, profile_.watch}, rng_.fork());
}

// Of a process that dies its kernel tells the others; of a host without power nobody does.
void MeshCluster::crash(HostId host, bool power_lost) {
  if (!is_server(host)) return agent(host).crash();
  rpc_.close(host, power_lost ? seconds(5) : milliseconds(50));
  services_[host].reset();
  servers_[host]->crash(power_lost);
}

HostId MeshCluster::likely_leader() const {
  HostId best = 0;
  raft::Term best_term;
  for (HostId host = 0; host < profile_.cluster.servers; ++host) {
    const raft::Core* core = servers_[host]->core();
    if (core == nullptr || core->role() != raft::Role::Leader || core->term() < best_term) continue;
    best = host;
    best_term = core->term();
  }
  return best;
}

void MeshCluster::transfer_leadership() {
  const HostId host = likely_leader();
  if (up(host)) servers_[host]->transfer(raft::ServerId(rng_.below(profile_.cluster.servers + 1)));
}

// --- what happens

void MeshCluster::now_and_then(Duration mean, void (MeshCluster::*what)()) {
  if (mean == Duration(0)) return;
  queue_.after(rng_.between(Duration(0), mean * 2), [this, mean, what] {
    if (!stormy_) return;
    (this->*what)();
    now_and_then(mean, what);
  });
}

void MeshCluster::meddle() {
  MeshAgent& asked = draw_agent();
  const auto victim = static_cast<HostId>(profile_.cluster.servers + rng_.below(profile_.agents));
  if (asked.up()) asked.meddle(victim);
}

// --- the end

Duration MeshCluster::await(const char* what, Duration at_most, std::string (MeshCluster::*lacks)() const) {
  const MonoTime from = queue_.now();
  for (std::string why = (this->*lacks)(); !why.empty(); why = (this->*lacks)()) {
    if (queue_.now() - from > at_most) violation("not {} in {} ms: {}", what, to_millis(at_most), why);
    queue_.run_until(queue_.now() + kLook);
  }
  return queue_.now() - from;
}

std::string MeshCluster::unsettled() const {
  const HostId leader = likely_leader();
  const raft::Core& core = *servers_[leader]->core();
  if (core.role() != raft::Role::Leader || core.applied() != core.last().index) return "no leader that has applied all";
  const model::Catalog& truth = servers_[leader]->machine()->state().catalog();
  for (const auto& each : agents_) {
    const std::string& name = each->local().node().name;
    if (!each->follows()) return fmt::format("{} has no stream", name);
    if (!replica_fault(*each->catalog(), truth).empty()) return fmt::format("{} has another catalog: that of {}, not {}", name, each->catalog()->index(), truth.index());
    if (!is_told(each->local(), truth)) return fmt::format("the catalog tells something else than what runs on {}", name);
  }
  return {};
}

std::string MeshCluster::ignorant() const {
  for (const auto& each : agents_) {
    if (!each->catalog()->has_service(kLastService)) return fmt::format("{} does not know it", each->local().node().name);
  }
  return {};
}

// Where all agree there is nothing to write, but once a minute what an agent's checks say.
void MeshCluster::check_rest() {
  const raft::Index before = servers_[likely_leader()]->core()->last().index;
  queue_.run_until(queue_.now() + kRest);
  const raft::Index after = servers_[likely_leader()]->core()->last().index;
  if (after - before > profile_.agents) violation("{} entries are written although all agree", after - before);
}

}  // namespace mesh::sim
