#include "daemon/steer/client/direct_watch.h"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "agent/state/local_store.h"
#include "base/clock.h"
#include "daemon/steer/client/counts_query.h"
#include "model/policy/authorize.h"
#include "model/service/udp_ports.h"
#include "net/host/cgroup_tree.h"

namespace mesh::daemon {
namespace {

// After a change, the time in which meshd-steer has usually applied it.
constexpr Duration kDirectSettleTime = milliseconds(250);
// After a change, samples stay frequent for this long, in case meshd-steer is slower.
constexpr Duration kDirectAlertTime = seconds(10);
constexpr Duration kFirstDirectLookPause = milliseconds(20);
// A host with very many sockets spends at most one part in this many on listing them.
constexpr int kListingTimeShare = 20;
// An older helper logs each request that it rejects.
constexpr Duration kOlderHelperRetry = seconds(30);

Status list_host_listeners(const agent::LocalState& local, agent::HostSockets& sockets) {
  bool has_tcp = false;
  bool has_udp = false;
  for (const auto& [id, service] : local.services()) {
    has_tcp = has_tcp || !service.instance.ports.empty();
    has_udp = has_udp || model::has_udp_ports(service.instance);
  }
  if (!has_tcp && !has_udp) return {};
  MESH_TRY(own, agent::OwnAddresses::read());
  sockets.own = std::move(own);
  MESH_TRY(kernel, net::SocketOwner::open());
  MESH_TRY(tcp, kernel.listeners());
  sockets.tcp = std::move(tcp);
  if (!has_udp) return {};
  if (auto udp = kernel.udp_sockets(); udp.ok())
    sockets.udp = std::move(*udp);
  else
    sockets.udp_failure = "cannot list the UDP listeners: " + udp.error().message;
  return {};
}

agent::HostSockets read_host_sockets(const agent::LocalState& local) {
  agent::HostSockets sockets{.own = agent::OwnAddresses({})};
  if (const Status listed = list_host_listeners(local, sockets); !listed.ok())
    sockets.failure = "cannot list the listeners: " + listed.error().message;
  return sockets;
}

Result<std::vector<agent::Dials>> list_watched_calls(const agent::WatchedServices& watched,
                                                     const std::string& cgroup_root) {
  if (watched.empty()) return std::vector<agent::Dials>();
  return agent::list_direct_calls([&](const net::Address& to) { return watched.contains(to); }, cgroup_root);
}

}  // namespace

struct DirectWatch::Plan {
  agent::AgentViewPtr view{};
  agent::ConfirmedGuards guards{};
  bool lists_connections = false;
  agent::WatchedServices watched{};
  std::uint64_t watched_hash = 0;
  std::string cgroup_root{};
  std::string helper_socket{};  // empty: it is not queried
  bool hooked = false;
};

struct DirectWatch::Sample {
  Plan plan;
  agent::GuardedServices services;
  std::vector<agent::ServicePortState> ports{};
  agent::OwnAddresses own{std::set<net::IpAddress>()};  // read if an address is watched
  Result<std::vector<agent::DirectClient>> clients = std::vector<agent::DirectClient>();
  Result<std::vector<agent::Dials>> calls = std::vector<agent::Dials>();
  std::optional<Result<agent::DirectCounts>> counts{};
  Duration listing_time{};
};

DirectWatch::DirectWatch(net::Loop& loop, agent::FlowHistory& history, const agent::CallerWatch& callers,
                         const SteeringService* steering)
    : loop_(loop),
      history_(history),
      callers_(callers),
      steering_(steering),
      cgroup_root_(net::CgroupTree::find_root().value_or("")),
      process_{.cgroup = agent::cgroup_name(net::cgroup_path_of("self").value_or("")), .uid = ::geteuid()},
      boot_id_(agent::read_boot_id()),
      started_at_(loop.now()),
      quiet_from_(started_at_ + kDirectAlertTime),
      timer_(loop, [this] { look(); }),
      worker_(loop.ref(), net::WorkerPool::blocking()) {
  history_.set_on_watched([this] { look_soon(); });
}

void DirectWatch::on_view(const agent::AgentViewPtr& view) {
  const agent::AgentViewPtr before = std::exchange(view_, view);
  const agent::LocalState& local = view->local;
  if (before == nullptr || before->local.protections() != local.protections())
    observing_ = std::ranges::any_of(*local.protections(), [](const auto& entry) {
      return entry.second.stage == model::ProtectionStage::Observed;
    });
  if (before == nullptr)
    timer_.start_after(kFirstDirectLookPause);
  else if (!before->local.services().same_version(local.services()) ||
           before->local.protections() != local.protections())
    look_soon();
}

void DirectWatch::look_soon() {
  if (view_ == nullptr) return;
  next_listing_ = {};
  quiet_from_ = loop_.now() + kDirectAlertTime;
  again_ = looking_;
  if (!looking_) timer_.start_at(std::min(timer_.deadline(), loop_.now() + kDirectSettleTime));
}

std::string DirectWatch::helper_fault() const {
  if (steering_ == nullptr || !steering_->uses_helper()) return "this agent runs without meshd-steer";
  return steering_->helper_runs() ? "" : "meshd-steer is not running";
}

// The rules of the last report stay in the kernel while the helper is down.
agent::ConfirmedGuards DirectWatch::confirmed_guards() const {
  if (steering_ == nullptr) return {.failure = helper_fault(), .reported = true};
  const steer::GuardReport& report = steering_->egress().guard;
  if (!report.failure.empty()) return {.failure = report.failure, .reported = true};
  return {.denied = {report.denied.begin(), report.denied.end()},
          .counted = {report.counted.begin(), report.counted.end()},
          .failure = helper_fault(),
          .reported = report.reported};
}

void DirectWatch::look() {
  const MonoTime now = loop_.now();
  Plan plan{.view = view_, .guards = confirmed_guards(), .lists_connections = now >= next_listing_};
  // Until then, closed ports would be reported as open, and services as their host.
  const bool awaits_helper = steering_ != nullptr && steering_->uses_helper() && !plan.guards.reported &&
                             (steering_->loading() || steering_->helper_runs()) &&
                             now < started_at_ + kFirstHelperWaitMax;
  if (awaits_helper || callers_.loading()) return timer_.start_after(kFirstDirectLookPause);
  if (plan.lists_connections) {
    plan.watched = history_.direct().watched();
    plan.watched_hash = history_.direct().watched_hash();
    plan.cgroup_root = cgroup_root_;
    plan.hooked = hooked_;
    if (helper_fault().empty() && now >= next_query_) plan.helper_socket = steering_->state().socket_path;
  }
  looking_ = true;
  worker_.run([todo = std::move(plan)]() mutable { return take_sample(std::move(todo)); },
              [this](Sample sample) { record(std::move(sample)); });
}

// The counters are read last, so that they include every open connection that is newer than they are.
DirectWatch::Sample DirectWatch::take_sample(Plan plan) {
  agent::GuardedServices services(plan.view->local);
  Sample sample{.plan = std::move(plan), .services = std::move(services)};
  const Plan& todo = sample.plan;
  sample.ports = agent::port_states(todo.view->local, todo.guards, read_host_sockets(todo.view->local));
  if (!todo.lists_connections) return sample;
  const MonoTime started = mono_now();
  sample.clients = agent::list_direct_clients(sample.services.tcp_ports());
  sample.calls = list_watched_calls(todo.watched, todo.cgroup_root);
  sample.listing_time = mono_now() - started;
  if (!todo.watched.empty()) {
    // Without them, every caller counts as one on another host, which asks more of the operator.
    if (auto own = agent::OwnAddresses::read(); own.ok()) sample.own = std::move(*own);
  }
  agent::CountsRequest request;
  request.inbound = !sample.services.empty();
  request.dials = todo.hooked || !todo.watched.empty();
  for (const auto& [address, names] : todo.watched) request.watched.push_back(address.to_string());
  if (!todo.helper_socket.empty() && (request.inbound || request.dials))
    sample.counts = query_direct_counts(todo.helper_socket, request);
  return sample;
}

void DirectWatch::record(Sample sample) {
  looking_ = false;
  const WallTime now = wall_now();
  const Duration rest = observing_ || sample.services.counts() ? Duration{} : kDirectQuietInterval;
  if (sample.plan.lists_connections) {
    record_connections(sample, now);
    if (!again_) next_listing_ = loop_.now() + std::max(rest, kListingTimeShare * sample.listing_time);
  }
  identify_callers();
  history_.direct().date_counting(sample.ports, sample.plan.guards.reported, now);
  host_.ports = agent::reported_ports(std::move(sample.ports), count_fault_);
  history_.set_host(host_);
  if (std::exchange(again_, false)) return timer_.start_after(kDirectSettleTime);
  const MonoTime quiet_look =
      loop_.now() < quiet_from_ ? MonoTime{} : std::min(next_listing_, loop_.now() + rest);
  timer_.start_at(std::max(loop_.now() + kDirectLookInterval, quiet_look));
}

void DirectWatch::record_connections(const Sample& sample, WallTime now) {
  const Plan& plan = sample.plan;
  agent::DirectRecord& direct = history_.direct();
  std::string fault = helper_fault();
  if (sample.counts && !sample.counts->ok()) {
    fault = sample.counts->error().message;
    if (sample.counts->error().code == Code::Unsupported) next_query_ = loop_.now() + kOlderHelperRetry;
  } else if (!sample.counts && fault.empty() && (!sample.services.empty() || !plan.watched.empty())) {
    fault = "meshd-steer has not reported direct connections yet; restart it if it is older than the agent";
  }
  count_fault_ = sample.services.empty() ? std::string() : fault;
  host_.watch_fault = plan.watched.empty() ? std::string() : fault;
  host_.watched_hash = plan.watched_hash;
  if (sample.counts && sample.counts->ok()) record_counts(**sample.counts, sample, now);
  if (sample.clients.ok())
    direct.set_open_clients(*sample.clients, sample.services, now);
  else
    count_fault_ = sample.clients.error().message;
  if (sample.calls.ok())
    direct.set_open_calls(agent::application_dials(*sample.calls, sample.own, process_), plan.watched, now);
  else
    host_.watch_fault = sample.calls.error().message;
}

void DirectWatch::record_counts(const agent::DirectCounts& counts, const Sample& sample, WallTime now) {
  const Plan& plan = sample.plan;
  agent::DirectRecord& direct = history_.direct();
  if (!counts.inbound_fault.empty()) {
    count_fault_ = counts.inbound_fault;
  } else if (!sample.services.empty()) {
    direct.begin_sample(boot_id_, sample.services, now);
    direct.add_counters(counts.inbound, sample.services, plan.guards.denied, now);
  }
  direct.add_dials(agent::application_dials(counts.dials, sample.own, process_), plan.watched, now);
  if (counts.dials_full || (counts.inbound_full && sample.services.counts())) direct.note_loss(now);
  captures_ = counts.captures;
  hooked_ = !plan.watched.empty();
  if (hooked_) host_.watch_fault = counts.dial_fault;
}

void DirectWatch::identify_callers() {
  const std::string& node = view_->local.node().name;
  history_.direct().identify([&](agent::DirectCaller& caller) {
    const std::string service =
        agent::service_of_process(*callers_.rules(), cgroup_root_, caller.cgroup, caller.uid);
    caller.flow.node = node;
    caller.flow.source = service.empty() ? model::node_source(node) : service;
    const auto address = net::Address::parse(caller.address);
    if (!captures_ || !address.ok() || !view_->replica_ready) return;
    caller.flow.captured = captures_->covers(caller.cgroup, caller.uid) && !captures_->exempts(address->ip) &&
                           agent::is_captured_address(steering_->registered(), *address);
  });
}

}  // namespace mesh::daemon
