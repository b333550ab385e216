// A catalog and traffic steps for the tests of the problem finder.
#pragma once

#include <fmt/format.h>

#include "model/catalog/health_summary.h"
#include "model/problems/problem_names.h"
#include "model/telemetry/checks.h"
#include "server/problems/problem_finder.h"
#include "server/problems/symptom.h"
#include "tests/test.h"

namespace mesh::server::problem_finder_test {

using model::CheckStatus;
using model::ProblemSeverity;
using model::TrafficDimension;

struct Call {
  std::string source;
  std::string destination;
  std::string host;  // of the instance; empty if none was chosen
  std::string caller_host;
  std::string path;
  std::string subset;
  std::string reason;
  std::string zone;
  std::string retried_host;
  std::string retried_reason = "CONNECT_REFUSED";
  int grpc_status = 0;
  bool responded = false;  // despite a reason
  bool tcp = false;
  bool turn = false;  // on a pooled TCP connection
  bool timed = true;  // released agents report no times
  std::optional<bool> error_reply;
  double round_trip = 0;
  int number = 0;
  int status = 200;
  double took = 0.004;
  int times = 1;  // identical calls

  [[nodiscard]] bool failed() const { return status >= 500 || grpc_status != 0 || !reason.empty(); }
};

// One step of api's pooled TCP connections to db.
struct Pool {
  std::uint64_t sent = 3000;
  std::uint64_t received = 9000;
  int opened = 0;
  int failed = 0;
  std::uint64_t closed = 0;
  std::string reason = "CONNECT_REFUSED";
};
using Calls = std::vector<Call>;
using Fault = std::function<void(Call&)>;

// edge calls web, web calls api, api calls db, and jobs calls mail. Each service runs on hosts a, b and c.
// A pair makes 30 calls per step, and a call fails or waits if the call that it depends on does.
class Mesh {
 public:
  explicit Mesh(int steps = 3) {
    for (const std::string host : {"a", "b", "c"}) {
      model::Node node;
      node.id = model::NodeId(host);
      node.name = host;
      node.meta[std::string(model::kZoneMeta)] = host == "a" ? "north" : "south";
      put(model::kTableNodes, host, encode(node));
      for (const std::string service : {"edge", "web", "api", "db", "jobs", "mail"}) {
        model::ServiceInstance instance;
        instance.node_id = node.id;
        instance.id = fmt::format("{}-{}", service, host);
        instance.name = service;
        put(model::kTableInstances, model::key_on_node(host, instance.id), encode(instance));
      }
    }
    for (int i = 0; i < steps; ++i) REQUIRE(step().empty());
  }

  // The fault applies to the calls numbered from `first` up to `last`.
  const std::vector<model::Problem>& step(const Fault& fault = {}, int first = 0, int last = 30) {
    auto traffic = std::make_shared<model::TrafficStep>();
    traffic->start = now;
    traffic->pairs.resize(4);
    for (int number = 0; number < 30; ++number) {
      const Fault& active = number >= first && number < last ? fault : none_;
      const Call db = call(traffic->pairs[0], "api", "db", number, active, {});
      const Call api = call(traffic->pairs[1], "web", "api", number, active, db);
      call(traffic->pairs[2], "edge", "web", number, active, api);
      call(traffic->pairs[3], "jobs", "mail", number, active, {});
    }
    if (pool) traffic->pairs[0] = pool_counts(*pool);
    return finish(traffic);
  }

  // A step with only these calls.
  const std::vector<model::Problem>& step_of(const Calls& calls) {
    auto traffic = std::make_shared<model::TrafficStep>();
    traffic->start = now;
    return finish(traffic, calls);
  }

  const std::vector<model::Problem>& finish(const std::shared_ptr<model::TrafficStep>& traffic,
                                            Calls calls = {}) {
    calls.insert(calls.end(), extra_calls.begin(), extra_calls.end());
    for (const Call& made : calls)
      if (made.times > 0) count(pair_of(*traffic, made.source, made.destination), made);
    if (adjust) adjust(*traffic);
    finder.add_step(traffic);
    return wait(seconds(10));
  }

  const std::vector<model::Problem>& wait(Duration time) {
    now += time;
    problems = finder.evaluate({catalog, findings, events, now, members, resources});
    return problems;
  }

  // The fault begins 3 s into a step and lasts through the next one.
  model::Problem incident(const Fault& fault) {
    REQUIRE(step(fault, 9).empty());
    step(fault);
    CAPTURE(problems.at(0).cause + " | " + problems.back().cause);
    REQUIRE_EQ(problems.size(), 1U);
    return problems[0];
  }

  // Without a service, it is the host's serfHealth.
  void set_check(const std::string& host, const std::string& service, CheckStatus status,
                 std::string output = {}) {
    model::Check check;
    check.output = std::move(output);
    check.node_id = model::NodeId(host);
    check.check_id = service.empty() ? std::string(model::kSerfHealth) : service;
    check.service_id = service.empty() ? "" : fmt::format("{}-{}", service, host);
    check.service_name = service;
    check.status = status;
    put(model::kTableChecks, model::key_on_node(host, check.check_id), encode(check));
  }

  void set_ephemeral(const std::string& host) {
    const model::Member member{.node_id = model::NodeId(host), .name = host, .ephemeral = true};
    members.put(host, decltype(members)::prepare({model::kTableMembers, host, encode(member)}).value());
  }

  void reap(const std::string& host) {
    const model::Catalog before = catalog;
    for (const model::Check* check : before.checks_on(host))
      put(model::kTableChecks, model::key_on_node(host, check->check_id), std::nullopt);
    for (const model::ServiceInstance* instance : before.instances_on(host))
      put(model::kTableInstances, model::key_on_node(host, instance->id), std::nullopt);
    put(model::kTableNodes, host, std::nullopt);
  }

  void set_maintenance(const std::string& host, const std::string& service, bool on) {
    model::Check check;
    check.node_id = model::NodeId(host);
    check.service_id = service.empty() ? "" : fmt::format("{}-{}", service, host);
    check.check_id = service.empty() ? "_node_maintenance" : "_service_maintenance:" + check.service_id;
    check.service_name = service;
    check.type = "maintenance";
    check.status = CheckStatus::Critical;
    put(model::kTableChecks, model::key_on_node(host, check.check_id),
        on ? std::optional(encode(check)) : std::nullopt);
  }

  void deregister(const std::string& host, const std::string& service) {
    put(model::kTableInstances, model::key_on_node(host, fmt::format("{}-{}", service, host)), std::nullopt);
    instance_event("service", "deleted", host, service);
  }

  void restart(const std::string& host, const std::string& service) {
    instance_event("restart", "restarted", host, service);
  }

  // Whether the summary shows the service as passing, apart from its checks.
  [[nodiscard]] bool is_green(const std::string& service) const {
    model::HealthSummary summary{.services = {{.name = service, .status = CheckStatus::Passing}}};
    const model::ProblemList list{.problems = problems};
    model::add_problems(summary, &list);
    return summary.services[0].status == CheckStatus::Passing;
  }

  static model::PairCounts& pair_of(model::TrafficStep& traffic, const std::string& source,
                                    const std::string& destination) {
    for (model::PairCounts& pair : traffic.pairs)
      if (pair.source == source && pair.destination == destination) return pair;
    return traffic.pairs.emplace_back(
        model::PairCounts{source, destination, std::vector<std::uint64_t>(model::TrafficColumn::End)});
  }

  void set_peer(bool linked) {
    const model::Peering peering{.name = "east", .id = "1", .remote = model::PeerSite{.cluster_id = "east"}};
    put(model::kTablePeerings, peering.name, encode(peering));
    model::MeshGateway gateway{.node_id = model::NodeId("a")};
    if (linked) gateway.linked_peers = {peering.name};
    put(model::kTableMeshGateways, "a", encode(gateway));
  }

  void change(std::string kind, std::string name, std::vector<std::string> services) {
    model::ProblemEvent& event = events.emplace_back();
    event.time = now + seconds(2);
    event.kind = model::EventKind(kind);
    event.name = std::move(name);
    event.action = "changed";
    if (event.kind.in({"intention", "grant"}) && services.size() == 2)
      std::tie(event.destination, event.source) = std::tie(services[0], services[1]);
    event.services = std::move(services);
    event.change = 40 + events.size();
    event.undoable = true;
  }

  void configure(const model::ConfigEntry& entry) {
    put(model::kTableConfig, model::config_key(entry.kind, entry.name), encode(entry));
  }

  void allow(const std::string& source, const std::string& destination,
             std::vector<model::Permission> permissions = {}) {
    model::Intention rule;
    rule.permissions = std::move(permissions);
    rule.id = source + destination;
    rule.source = source;
    rule.destination = destination;
    rule.action = model::IntentionAction::Allow;
    put(model::kTableIntentions, rule.id, encode(rule));
  }

  // Runs steps in which `state` replaces api's calls to db, and returns the number of problems after them.
  std::size_t pooled(const Pool& state, int steps = 1, const Fault& fault = {}) {
    pool = state;
    for (int i = 0; i < steps; ++i) step(fault);
    return problems.size();
  }

  void find(const std::string& host, std::string_view name) {
    const model::CheckName check(name);
    findings.push_back(
        {host, {model::FindingLevel::Error, check, "here", "it is broken", "Repair it."}, now});
  }

  // From now on, every resource of the hosts and their instances is measured.
  void measure_resources() {
    for (const std::string host : {"a", "b", "c"}) {
      model::HostResources measured{now, {{"", UINT32_MAX, {}}}};
      for (const model::ServiceInstance* instance : catalog.instances_on(host))
        measured.reports.push_back({instance->id, UINT32_MAX, {}});
      resources.set(host, measured);
    }
  }

  // Without a service, the host runs short. REQUIRES measure_resources().
  void run_short(const std::string& host, const std::string& service, model::Resource resource,
                 double level) {
    model::HostResources measured = *resources.find(host);
    measured.received = now;
    const std::string id = service.empty() ? "" : fmt::format("{}-{}", service, host);
    std::ranges::find(measured.reports, id, &model::ResourceReport::instance)
        ->shifts.push_back({static_cast<std::uint32_t>(resource), 0.1, level, {}, {}, "/var"});
    resources.set(host, measured);
  }

  static model::TrafficSlice& slice(model::PairCounts& pair, TrafficDimension dimension,
                                    const std::string& value) {
    for (model::TrafficSlice& known : pair.slices) {
      if (known.dimension == static_cast<std::uint32_t>(dimension) && known.value == value) return known;
    }
    model::TrafficSlice& added = pair.slices.emplace_back();
    added.dimension = static_cast<std::uint32_t>(dimension);
    added.value = value;
    added.latencies.resize(model::kTrafficLatencyBounds.size() + 1);
    return added;
  }

  ProblemFinder finder;
  Calls extra_calls;  // in every step
  std::function<void(model::TrafficStep&)> adjust;
  std::optional<Pool> pool;
  model::Catalog catalog;
  model::RowTable<model::Member> members;
  model::ResourcesByNode resources;
  std::vector<HostFinding> findings;
  std::vector<model::ProblemEvent> events;
  std::vector<model::Problem> problems;
  WallTime now{hours(500'000)};

 private:
  void instance_event(model::EventKind kind, model::EventAction action, const std::string& host,
                      const std::string& service) {
    const std::string id = fmt::format("{}-{}", service, host);
    events.push_back({now,
                      kind,
                      host + "/" + id,
                      action,
                      {service},
                      host,
                      fmt::format("Instance {} was {}.", id, action)});
    events.back().instance = id;
  }

  void put(model::TableId table, Bytes key, std::optional<Bytes> value) {
    REQUIRE(catalog.change({table, std::move(key), std::move(value)}, ++index_).ok());
  }

  static void measure(model::PairCounts& pair, const Call& done) {
    using enum model::SliceCount;
    const auto times = static_cast<std::uint64_t>(done.times);
    const auto micros = [&](double time) { return static_cast<std::uint64_t>(1e6 * time * done.times); };
    if (done.turn && done.timed) pair.counts[model::TrafficColumn::Turns] += times;
    if (done.turn) pair.counts[model::TrafficColumn::Sent] += 100 * times;
    if (done.turn) pair.counts[model::TrafficColumn::Received] += 300 * times;
    if (!done.timed || done.tcp) return;
    const std::uint64_t replies = done.error_reply ? times : 0;
    const std::uint64_t error_replies = done.error_reply == true ? times : 0;
    pair.counts[model::TrafficColumn::Timed] += times;
    pair.counts[model::TrafficColumn::Micros] += micros(done.took);
    pair.counts[model::TrafficColumn::Replies] += replies;
    pair.counts[model::TrafficColumn::ErrorReplies] += error_replies;
    const auto add = [&](TrafficDimension dimension, const std::string& value) {
      if (value.empty()) return;
      model::TrafficSlice& part = slice(pair, dimension, value);
      add_slice_count(part, Timed, times);
      add_slice_count(part, Micros, micros(done.took));
      add_slice_count(part, Replies, replies);
      add_slice_count(part, ErrorReplies, error_replies);
      add_slice_count(part, RoundTrips, done.round_trip > 0 ? times : 0);
      add_slice_count(part, RoundTripMicros, micros(done.round_trip));
    };
    if (!done.host.empty())
      add(TrafficDimension::Instance, fmt::format("{0}/{1}-{0}", done.host, done.destination));
    add(TrafficDimension::Host, done.host);
    add(TrafficDimension::CallerHost, done.caller_host);
    add(TrafficDimension::Path, done.path);
  }

  static void count(model::PairCounts& pair, const Call& done) {
    const auto& bounds = model::kTrafficLatencyBounds;
    const auto bucket =
        static_cast<std::size_t>(std::ranges::lower_bound(bounds, done.took) - bounds.begin());
    pair.source = done.source;
    pair.destination = done.destination;
    pair.counts.resize(model::TrafficColumn::End);
    const auto times = static_cast<std::uint64_t>(done.times);
    measure(pair, done);
    if (done.turn) return;
    pair.counts[model::TrafficColumn::Calls] += times;
    if (!done.tcp) pair.counts[model::TrafficColumn::Requests] += times;
    if (!done.tcp) pair.counts[model::TrafficColumn::Latency + bucket] += times;
    if (done.failed()) pair.counts[model::TrafficColumn::Errors] += times;
    const auto add = [&](TrafficDimension dimension, const std::string& value) {
      if (value.empty()) return;
      model::TrafficSlice& part = slice(pair, dimension, value);
      part.calls += times;
      if (!done.tcp) part.latencies[bucket] += times;
      if (done.failed()) part.errors += times;
      if (!done.failed() && done.status >= 400) add_slice_count(part, model::SliceCount::ClientErrors, times);
    };
    const auto instance = [&](const std::string& host) {
      return fmt::format("{0}/{1}-{0}", host, done.destination);
    };
    if (!done.host.empty()) add(TrafficDimension::Instance, instance(done.host));
    add(TrafficDimension::Host, done.host);
    add(TrafficDimension::CallerHost, done.caller_host);
    add(TrafficDimension::Path, done.path);
    add(TrafficDimension::Subset, done.subset);
    add(TrafficDimension::Reason, done.reason);
    add(TrafficDimension::Zone, done.zone);
    if (done.grpc_status != 0)
      add(TrafficDimension::Status, fmt::format("grpc-{}", done.grpc_status));
    else if (!done.tcp && (done.reason.empty() || done.responded))
      add(TrafficDimension::Status, std::to_string(done.status));
    if (done.retried_host.empty()) return;
    ++slice(pair, TrafficDimension::Instance, instance(done.retried_host)).retried;
    ++slice(pair, TrafficDimension::Host, done.retried_host).retried;
    if (!done.retried_reason.empty()) ++slice(pair, TrafficDimension::Reason, done.retried_reason).retried;
  }

  static model::PairCounts pool_counts(const Pool& state) {
    model::PairCounts pair{.source = "api", .destination = "db"};
    for (int i = 0; i < state.opened + state.failed; ++i) {
      Call made;
      made.source = pair.source;
      made.destination = pair.destination;
      made.caller_host = "a";
      made.tcp = true;
      if (i < state.failed) made.reason = state.reason;
      if (made.reason != "NO_HEALTHY_INSTANCE") made.host = "b";
      count(pair, made);
    }
    pair.counts.resize(model::TrafficColumn::End);
    pair.counts[model::TrafficColumn::Connections] = state.closed;
    pair.counts[model::TrafficColumn::Sent] = state.sent;
    pair.counts[model::TrafficColumn::Received] = state.received;
    return pair;
  }

  static Call call(model::PairCounts& pair, std::string source, std::string destination, int number,
                   const Fault& fault, const Call& dependency) {
    Call made;
    made.source = std::move(source);
    made.destination = std::move(destination);
    made.number = number;
    // Each tier balances in a different order.
    const int rotation = made.destination == "db" ? 0 : made.destination == "api" ? 1 : 2;
    made.host = std::string(1, "abc"[(number + rotation * (number / 3)) % 3]);
    made.caller_host = std::string(1, "abc"[number / 3 % 3]);
    made.path = number % 4 == 0 ? "/refunds" : "/orders";
    made.status = dependency.failed() ? 502 : number == 7 ? 404 : 200;
    made.took = dependency.took;
    if (fault) fault(made);
    count(pair, made);
    return made;
  }

  Fault none_;
  std::uint64_t index_ = 0;
};

// A number of identical calls from host a to the instance on host b.
inline Call calls_of(std::string source, std::string destination, int times, int status = 200,
                     std::string path = "/orders") {
  Call call;
  call.source = std::move(source);
  call.destination = std::move(destination);
  call.host = "b";
  call.caller_host = "a";
  call.path = std::move(path);
  call.status = status;
  call.times = times;
  return call;
}

// Makes the links to the host retransmit a fifth of their segments.
inline auto lose_packets(std::string host) {
  return [host = std::move(host)](model::TrafficStep& traffic) {
    for (model::PairCounts& pair : traffic.pairs) {
      for (model::TrafficSlice& slice : pair.slices) {
        if (slice.dimension != static_cast<std::uint32_t>(TrafficDimension::Host)) continue;
        add_slice_count(slice, model::SliceCount::Segments, 50);
        add_slice_count(slice, model::SliceCount::Retransmits, slice.value == host ? 10 : 0);
      }
    }
  };
}

inline bool names(const model::Problem& problem, std::string_view text) {
  return (problem.title + " " + problem.cause).find(text) != std::string::npos;
}

inline bool advises(const model::Problem& problem, std::string_view text) {
  return std::ranges::any_of(problem.actions, [text](const model::ProblemAction& action) {
    return (action.text + " " + action.command).find(text) != std::string::npos;
  });
}

inline Fault fail_with(const char* service, const char* reason) {
  return [=](Call& call) {
    if (call.destination == service) call.reason = reason;
  };
}

}  // namespace mesh::server::problem_finder_test
