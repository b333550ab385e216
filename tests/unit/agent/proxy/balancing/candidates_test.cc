// Choices one by one, then small simulations of a service under load: time is a number, and the same seed gives the same figures.
#include "agent/proxy/balancing/candidates.h"

#include <map>
#include <queue>

#include "tests/test.h"

namespace mesh::proxy::candidates_test {

MeshEndpoint endpoint(const std::string& id, std::uint32_t weight = 1, bool healthy = true) {
  MeshEndpoint made;
  made.node_id = model::NodeId("node-of-" + id);
  made.instance_id = id;
  made.weight = weight;
  made.healthy = healthy;
  return made;
}

EndpointList list(std::vector<MeshEndpoint> endpoints) {
  return std::make_shared<const std::vector<MeshEndpoint>>(std::move(endpoints));
}

EndpointList many(const std::string& prefix, int count) {
  std::vector<MeshEndpoint> made;
  for (int n = 0; n < count; ++n) made.push_back(endpoint(prefix + std::to_string(n)));
  return list(std::move(made));
}

// A worker that makes a connection each millisecond. Each lasts a while; an instance is as the test says.
struct Service {
  explicit Service(EndpointList endpoints, const CandidateOptions& options = {}) : candidates(options) { take(std::move(endpoints)); }
  void take(EndpointList endpoints) { candidates.take(std::move(endpoints), now); }

  void connect() {
    std::vector<std::uint32_t> tried;
    for (;;) {
      Candidate chosen = candidates.choose(tried, now, rng);
      if (chosen.endpoint == nullptr || tried.size() == 3) return void(++refused);
      const std::string& id = chosen.endpoint->instance_id;
      if (dead.contains(id)) {
        ++failures[id];
        ejections += candidates.failed(chosen.use, dead[id], now) ? 1 : 0;
        tried.push_back(chosen.id);
        continue;
      }
      const Duration took = slow.contains(id) ? slow[id] : milliseconds(1);
      candidates.connected(chosen.use, took, now);
      ++taken[id];
      open.emplace(now + lasts, std::move(chosen.use));
      return;
    }
  }
  // Figures are those of this time alone.
  void run(Duration time) {
    taken.clear();
    failures.clear();
    for (const MonoTime end = now + time; now < end; now += milliseconds(1)) {
      while (!open.empty() && open.begin()->first <= now) open.erase(open.begin());
      connect();
    }
  }
  // Share of an instance's connections in percent.
  [[nodiscard]] double share(const std::string& id) const {
    double all = 0;
    for (const auto& [name, count] : taken) all += count;
    const auto found = taken.find(id);
    return found == taken.end() ? 0 : 100 * found->second / all;
  }

  Rng rng{7};
  Candidates candidates;
  MonoTime now{hours(1)};
  Duration lasts = milliseconds(100);
  std::map<std::string, Duration> slow;  // time to connect
  std::map<std::string, Duration> dead;  // time until it fails
  std::multimap<MonoTime, InstanceUse> open;
  std::map<std::string, int> taken;
  std::map<std::string, int> failures;
  int ejections = 0;
  int refused = 0;
};

struct Range {
  double low, high;
  friend bool operator==(double value, const Range& range) { return value >= range.low && value <= range.high; }
  friend std::ostream& operator<<(std::ostream& out, const Range& range) { return out << range.low << " to " << range.high; }
};

TEST_CASE("turns go round the usable instances while none is clearly more loaded") {
  Service service(list({endpoint("a"), endpoint("b", 1, false), endpoint("c"), endpoint("d", 0)}));
  EXPECT_EQ(service.candidates.usable(), 2u);
  std::string order;
  for (int n = 0; n < 6; ++n) order += service.candidates.choose({}, service.now, service.rng).endpoint->instance_id;
  EXPECT_EQ(order, "acacac");
  service.take(list({endpoint("b", 1, false)}));
  EXPECT(service.candidates.choose({}, service.now, service.rng).endpoint == nullptr);
  service.take(list({}));
  EXPECT(service.candidates.choose({}, service.now, service.rng).endpoint == nullptr);
}

TEST_CASE("weights decide the shares") {
  Service service(list({endpoint("a", 30), endpoint("b", 10), endpoint("c", 10)}));
  service.run(seconds(10));
  EXPECT_EQ(service.share("a"), (Range{59, 61}));
  EXPECT_EQ(service.share("b"), (Range{19, 21}));
}

TEST_CASE("a failure is followed by each other instance once") {
  Service service(many("i", 4));
  std::vector<std::uint32_t> tried;
  std::map<std::string, int> seen;
  for (;;) {
    const Candidate next = service.candidates.choose(tried, service.now, service.rng);
    if (next.endpoint == nullptr) break;
    ++seen[next.endpoint->instance_id];
    tried.push_back(next.id);
    (void)service.candidates.failed(next.use, milliseconds(1), service.now);
  }
  EXPECT(seen == std::map<std::string, int>{{"i0", 1}, {"i1", 1}, {"i2", 1}, {"i3", 1}});
}

TEST_CASE("the time to set up a connection is not load") {
  Service service(many("i", 2));
  service.slow["i1"] = milliseconds(200);
  service.run(seconds(10));
  EXPECT_EQ(service.share("i1"), (Range{49, 51}));
}

// Clients that each send their next request when they have the response to the previous one.
struct Clients {
  struct Instance {
    Duration takes;
    Duration travel{};
    bool not_found = false;
    bool tcp = false;  // `travel` is the setup, and `takes` how long the connection stays open
  };
  explicit Clients(std::vector<Instance> all, model::Balancer policy = model::Balancer::Default)
      : instances(std::move(all)), service(many("", static_cast<int>(instances.size()))) {
    service.candidates.set_policy(policy);
  }
  void ask() {
    Candidate chosen = service.candidates.choose({}, service.now, service.rng);
    const Instance& one = instances[std::stoul(chosen.endpoint->instance_id)];
    ++service.taken[chosen.endpoint->instance_id];
    waiting.emplace(service.now + one.travel + (one.tcp ? Duration{} : one.takes), std::pair(std::move(chosen), one));
  }
  // The share of the first instance.
  double run(Duration time = seconds(5)) {
    service.taken.clear();
    for (const MonoTime end = service.now + time; service.now < end; service.now += milliseconds(1)) {
      while (!waiting.empty() && waiting.begin()->first <= service.now) {
        auto& [chosen, one] = waiting.begin()->second;
        if (one.tcp) service.candidates.connected(chosen.use, one.travel, service.now);
        else service.candidates.answered(chosen.use, one.takes + one.travel, service.now, one.travel);
        if (one.not_found) Candidates::returned_error(chosen.use);
        if (one.tcp) service.open.emplace(service.now + one.takes, std::move(chosen.use));
        waiting.erase(waiting.begin());
      }
      while (!service.open.empty() && service.open.begin()->first <= service.now) service.open.erase(service.open.begin());
      if (waiting.size() + service.open.size() < 32) ask();
    }
    return service.share("0");
  }
  std::vector<Instance> instances;
  Service service;
  std::multimap<MonoTime, std::pair<Candidate, Instance>> waiting;
};

constexpr Duration kFast = milliseconds(1);
constexpr Duration kUsual = milliseconds(50);

TEST_CASE("distance is not load") {
  for (const bool tcp : {false, true})
    for (const Duration travel : {milliseconds(8), milliseconds(90)})
      EXPECT_EQ(Clients({{.takes = kUsual, .tcp = tcp}, {.takes = kUsual, .travel = travel, .tcp = tcp}}).run(), (Range{40, 56}));
}

TEST_CASE("speed alone earns a bounded share") {
  for (const auto policy : {model::Balancer::Default, model::Balancer::LeastRequest}) {
    EXPECT_EQ(Clients({{kFast}, {kUsual}}, policy).run(), (Range{65, 71}));
    EXPECT_EQ(Clients({{kFast}, {kUsual}, {kUsual}, {kUsual}}, policy).run(), (Range{40, 51}));
  }
}

TEST_CASE("a slow instance is avoided, also in a pair once it freezes or degrades") {
  EXPECT_EQ(Clients({{milliseconds(200)}, {kFast}, {kFast}}).run(), (Range{0, 2}));
  for (const Duration takes : {Duration(seconds(1)), Duration(hours(1))}) {
    Clients clients({{kFast}, {kFast}});
    EXPECT_EQ(clients.run(), (Range{49, 51}));
    clients.instances[0].takes = takes;
    clients.service.now += milliseconds(1);
    for (int n = 0; n < 10; ++n) clients.ask();
    clients.service.now += milliseconds(100);
    EXPECT_EQ(clients.run(), (Range{0, 2}));
  }
}

TEST_CASE("one slow response keeps an instance out of a group for only 5 s") {
  Clients clients({{kFast}, {kFast}, {kFast}});
  (void)clients.run();
  clients.instances[0].takes = milliseconds(900);
  (void)clients.run(milliseconds(10));
  clients.instances[0].takes = kFast;
  (void)clients.run(seconds(7));
  EXPECT_EQ(clients.run(seconds(1)), (Range{25, 40}));
}

TEST_CASE("an instance with far more 404s than its peers is not preferred, and equal ones are left alone") {
  for (const auto policy : {model::Balancer::Default, model::Balancer::LeastRequest}) {
    Clients clients({{.takes = kFast, .not_found = true}, {kUsual}}, policy);
    EXPECT_EQ(clients.run(), (Range{20, 30}));
    clients.instances[0] = {kUsual};
    (void)clients.run(seconds(1));
    EXPECT_EQ(clients.run(), (Range{45, 55}));
  }
  EXPECT_EQ(Clients({{.takes = kUsual, .not_found = true}, {.takes = kUsual, .not_found = true}}).run(), (Range{49, 51}));
}

TEST_CASE("a cancelled request does not hand all calls to a faster instance for long") {
  for (const bool not_found : {true, false}) {
    Clients clients({{.takes = kFast, .not_found = not_found}, {kUsual}});
    (void)clients.run();
    clients.waiting.clear();
    Candidate cancelled;
    while (cancelled.endpoint == nullptr || cancelled.endpoint->instance_id != "1") cancelled = clients.service.candidates.choose({}, clients.service.now, clients.service.rng);
    Candidates::waited(cancelled.use, milliseconds(300), clients.service.now);
    cancelled = {};
    (void)clients.run(seconds(not_found ? 1 : 6));
    EXPECT_LT(clients.run(), not_found ? 31 : 71);
  }
}

TEST_CASE("round_robin and random ignore load") {
  EXPECT_EQ(Clients({{kFast}, {kUsual}}, model::Balancer::RoundRobin).run(), (Range{49.9, 50.1}));
  Clients by_chance({{kFast}, {kUsual}}, model::Balancer::Random);
  EXPECT_EQ(by_chance.run(), (Range{46, 54}));
  std::string order;
  for (int n = 0; n < 40; ++n) order += by_chance.service.candidates.choose({}, by_chance.service.now, by_chance.service.rng).endpoint->instance_id;
  EXPECT_NE(order.find("00"), std::string::npos);
}

TEST_CASE("who keeps its connections for longer gets fewer new ones") {
  Service service(many("i", 3));
  service.lasts = seconds(1000);
  std::vector<Candidate> old;
  while (old.size() < 1200) old.push_back(service.candidates.choose({}, service.now, service.rng));
  for (const Candidate& one : old) service.candidates.connected(one.use, milliseconds(1), service.now);
  std::erase_if(old, [](const Candidate& one) { return one.endpoint->instance_id != "i0"; });  // the others' have ended
  service.run(milliseconds(800));
  EXPECT_EQ(service.taken["i0"], (Range{20, 90}));
  EXPECT_EQ(service.taken["i1"], (Range{350, 390}));
}

TEST_CASE("a dead instance costs one connection an attempt, then one after 5, 10, 20, 40 and 60 s") {
  Service service(many("i", 4));
  service.dead["i2"] = milliseconds(2000);
  service.run(milliseconds(4000));
  EXPECT_EQ(service.failures["i2"], 1);
  service.run(milliseconds(1010));  // 5 s
  EXPECT_EQ(service.failures["i2"], 1);
  service.run(seconds(70));  // 15, 35, 75 s
  EXPECT_EQ(service.failures["i2"], 3);
  service.run(seconds(120));  // 135, 195 s
  EXPECT_EQ(service.failures["i2"], 2);
  EXPECT_EQ(service.ejections, 7);
  EXPECT_EQ(service.refused, 0);
  EXPECT_EQ(service.share("i0"), (Range{32, 35}));
  service.dead.clear();
  service.run(seconds(75));  // the one try that brings it back, and its slow start
  service.run(seconds(10));
  EXPECT_EQ(service.share("i2"), (Range{24, 26}));
}

TEST_CASE("connections that were on their way when an instance died do not make its ejection longer") {
  Service service(many("i", 2));
  std::vector<Candidate> under_way;
  while (under_way.size() < 100) under_way.push_back(service.candidates.choose({}, service.now, service.rng));
  int ejections = 0;
  for (const Candidate& one : under_way)
    if (one.endpoint->instance_id == "i0") ejections += service.candidates.failed(one.use, milliseconds(1), service.now) ? 1 : 0;
  EXPECT_EQ(ejections, 1);
  under_way.clear();
  service.run(seconds(5));
  EXPECT_EQ(service.taken["i0"], 0);
  service.run(seconds(1));
  EXPECT_GE(service.taken["i0"], 1);
}

TEST_CASE("an instance is ejected for five requests in a row with which it fails, also when it has been before") {
  Service service(many("i", 2));
  for (int round = 0; round < 2; ++round) {
    Candidate one;
    while (one.endpoint == nullptr || one.endpoint->instance_id != "i0") one = service.candidates.choose({}, service.now, service.rng);
    int failures = 1;
    while (!service.candidates.failed_request(one.use, milliseconds(1), service.now)) ++failures;
    EXPECT_EQ(failures, 5);
    one = {};
    service.run(seconds(6));
    EXPECT_GE(service.taken["i0"], 1);
  }
}

// As the caller of all of them sees requests that were made one after the other.
struct Requests {
  explicit Requests(int count, const CandidateOptions& options = {}) : service(many("i", count), options) {}
  // fails: of ten requests.
  void ask(const std::string& id, int times, int fails, Duration took = milliseconds(10)) {
    Candidate one = find(id);
    for (int n = 0; n < times; ++n) {
      if (n % 10 < fails) ejected += service.candidates.failed_request(one.use, took, service.now) ? 1 : 0;
      else service.candidates.answered(one.use, took, service.now);
    }
  }
  // Whether it gets requests or is ejected.
  Candidate find(const std::string& id) {
    std::vector<std::uint32_t> others;
    for (;;) {
      Candidate one = service.candidates.choose(others, service.now, service.rng);
      REQUIRE(one.endpoint != nullptr);
      if (one.endpoint->instance_id == id) return one;
      others.push_back(one.id);
    }
  }
  std::vector<std::string> compare() {
    service.now += seconds(10);
    std::vector<std::string> out;
    for (const Candidates::Ejected& one : service.candidates.compare(service.now)) out.push_back(fmt::format("{} {}", one.instance_id, one.why));
    return out;
  }
  Service service;
  int ejected = 0;
};

TEST_CASE("nobody is ejected while most instances fail alike") {
  Requests requests(4);
  for (int round = 0; round < 20; ++round)
    for (const char* id : {"i0", "i1", "i2", "i3"}) requests.ask(id, 1, 1);
  EXPECT_EQ(requests.ejected, 0);
  for (const char* id : {"i0", "i1", "i2"}) requests.ask(id, 1, 0);
  requests.ask("i3", 5, 5);
  EXPECT_EQ(requests.ejected, 1);
}

TEST_CASE("an instance that fails more often than the others is ejected by a comparison, for longer each time") {
  Requests requests(5);
  for (const Duration out : {seconds(5), seconds(10), seconds(20)}) {
    for (const char* id : {"i0", "i1", "i2", "i3"}) requests.ask(id, 100, 0);
    requests.ask("i4", 100, 3);
    EXPECT(requests.compare() == std::vector<std::string>{"i4 error rate 30%, compared with 0% for other instances"});
    requests.service.now += out - milliseconds(1);
    EXPECT_NE(requests.service.candidates.choose({}, requests.service.now, requests.service.rng).endpoint->instance_id, "i4");
    requests.service.now += milliseconds(1);
    const Candidate back = requests.service.candidates.choose({}, requests.service.now, requests.service.rng);
    EXPECT_EQ(back.endpoint->instance_id, "i4");
    requests.service.now += milliseconds(10);
    EXPECT(requests.service.candidates.answered(back.use, milliseconds(10), requests.service.now));
  }
  EXPECT_EQ(requests.ejected, 0);
}

TEST_CASE("an instance that is much slower than the others is ejected, and comes back when it is not") {
  Requests requests(3);
  for (const char* id : {"i0", "i1"}) requests.ask(id, 100, 0);
  requests.ask("i2", 100, 0, milliseconds(200));
  const Candidate under_way = requests.find("i2");
  EXPECT(requests.compare() == std::vector<std::string>{"i2 latency 200.0 ms, compared with 10.0 ms for other instances"});
  EXPECT_FALSE(requests.service.candidates.answered(under_way.use, milliseconds(10), requests.service.now));
  for (const Duration took : {milliseconds(200), milliseconds(20)}) {
    requests.service.now += seconds(10);
    const Candidate tried = requests.service.candidates.choose({}, requests.service.now, requests.service.rng);
    EXPECT_EQ(tried.endpoint->instance_id, "i2");
    requests.service.now += took;
    EXPECT_EQ(requests.service.candidates.answered(tried.use, took, requests.service.now), took < milliseconds(100));
  }
}

TEST_CASE("a caller's own idea of ejection counts") {
  const auto options = [](std::uint32_t failures, std::uint32_t enforced, std::uint32_t share) {
    return options_with({}, {.interval = {}, .max_failures = failures, .enforcing_consecutive_5xx = enforced, .max_ejection_percent = share, .base_ejection_time = seconds(30)});
  };
  const auto ejected = [](const CandidateOptions& with) {
    Requests requests(10, with);
    for (const char* id : {"i0", "i1", "i2", "i3"}) requests.ask(id, 2, 2);
    return requests.ejected;
  };
  EXPECT_EQ(ejected(options(2, 100, 100)), 4);
  EXPECT_EQ(ejected(options(2, 50, 100)), 2);
  EXPECT_EQ(ejected(options(2, 0, 100)), 0);
  EXPECT_EQ(ejected(options(2, 100, 10)), 1);
  EXPECT_EQ(ejected(options(2, 100, 0)), 1);
  EXPECT_EQ(ejected(options(3, 100, 100)), 0);
  Requests requests(2, options(1, 100, 50));
  requests.ask("i0", 1, 1);
  requests.service.run(seconds(29));
  EXPECT_EQ(requests.service.taken["i0"], 0);
}

TEST_CASE("who fails fast or asks for a rest is not the less loaded one") {
  Requests requests(2, options_with({}, {.interval = {}, .max_failures = 1000, .enforcing_consecutive_5xx = {}, .max_ejection_percent = {}, .base_ejection_time = {}}));
  const auto share = [&] {
    int count = 0;
    for (int n = 0; n < 100; ++n) count += requests.service.candidates.choose({}, requests.service.now, requests.service.rng).endpoint->instance_id == "i0" ? 1 : 0;
    return count;
  };
  EXPECT_EQ(share(), 50);
  requests.ask("i1", 10, 0, milliseconds(20));
  requests.ask("i0", 20, 10, microseconds(10));
  EXPECT_EQ(share(), 0);
  requests.ask("i0", 50, 0, milliseconds(20));
  EXPECT_EQ(share(), 50);
  Candidates::rest(requests.find("i0").use, requests.service.now + seconds(3));
  EXPECT_EQ(share(), 0);
  requests.service.now += seconds(3);
  EXPECT_EQ(share(), 50);
  Candidates::waited(requests.find("i0").use, seconds(1), requests.service.now);
  Candidates::waited(requests.find("i0").use, seconds(1), requests.service.now);  // nobody waited longer for its answer
  EXPECT_EQ(share(), 0);
}

TEST_CASE("one missed deadline leaves an instance its share, and two in a row do not") {
  for (const Duration deadline : {milliseconds(80), milliseconds(3000)}) {
    Requests requests(2, {});
    Service& service = requests.service;
    const auto share = [&] {
      int count = 0;
      for (int n = 0; n < 100; ++n) count += service.candidates.choose({}, service.now, service.rng).endpoint->instance_id == "i0" ? 1 : 0;
      return count;
    };
    requests.ask("i1", 10, 0, milliseconds(2));
    for (int round = 0; round < 3; ++round) {
      requests.ask("i0", 1, 0, milliseconds(2));
      Candidates::waited(requests.find("i0").use, deadline, service.now);
      EXPECT(share() >= 25);
    }
    Candidates::waited(requests.find("i0").use, deadline, service.now);
    EXPECT_EQ(share(), 0);
  }
}

TEST_CASE("at most half of the instances are ejected, and never all") {
  for (const auto& [count, ejected] : std::map<int, int>{{1, 0}, {2, 1}, {3, 2}, {4, 2}, {5, 3}, {10, 5}}) {
    Service service(many("i", count));
    for (int n = 0; n < count; ++n) service.dead["i" + std::to_string(n)] = milliseconds(1);
    service.run(seconds(1));
    EXPECT_EQ(service.ejections, ejected);
    EXPECT_EQ(service.refused, 1000);
    service.dead.clear();
    service.run(seconds(1));
    EXPECT_EQ(service.refused, 1000);
  }
}

TEST_CASE("an instance whose checks pass again is not ejected any more") {
  Service service(many("i", 2));
  service.dead["i0"] = milliseconds(1);
  service.run(seconds(1));
  service.dead.clear();
  service.take(list({endpoint("i0", 1, false), endpoint("i1")}));
  service.take(many("i", 2));
  service.connect();
  service.connect();
  EXPECT_EQ(service.taken["i0"], 1);
}

TEST_CASE("a new instance has its first connection at once and its full share after the slow start") {
  Service service(many("i", 3));
  service.lasts = seconds(1);  // some 330 connections each
  service.run(seconds(5));
  service.take(many("i", 4));
  std::vector<double> shares;
  for (int second = 0; second < 12; ++second) {
    service.run(seconds(1));
    shares.push_back(service.share("i3"));
  }
  EXPECT_EQ(shares[0], (Range{1, 7}));
  EXPECT_EQ(shares[4], (Range{15, 27}));
  EXPECT_EQ(shares[11], (Range{22, 28}));
  Service idle(many("i", 1));
  idle.take(many("i", 2));
  idle.connect();
  idle.connect();
  EXPECT_EQ(idle.taken["i1"], 1);
}

TEST_CASE("the own zone has all connections until it lacks instances, then others help out") {
  struct Row {
    int healthy;  // of 10 in the own zone
    double low, high;
  };
  for (const Row& row : {Row{10, 100, 100}, Row{8, 100, 100}, Row{5, 68, 72}, Row{2, 26, 30}, Row{0, 0, 0}}) {
    std::vector<MeshEndpoint> all;
    for (int n = 0; n < 10; ++n) all.push_back(endpoint("near" + std::to_string(n), 1, n < row.healthy));
    for (int n = 0; n < 3; ++n) {
      all.push_back(endpoint("far" + std::to_string(n)));
      all.back().own_zone = false;
    }
    Service service(list(all));
    service.run(seconds(10));
    EXPECT_EQ(100 - service.share("far0") - service.share("far1") - service.share("far2"), (Range{row.low - 0.01, row.high + 0.01}));
    EXPECT_EQ(service.refused, 0);
  }
}

TEST_CASE("what is known of an instance stays with it when the list changes") {
  Service service(many("i", 3));
  service.dead["i1"] = milliseconds(1);
  service.run(milliseconds(100));
  service.take(list({endpoint("new"), endpoint("i2"), endpoint("i1"), endpoint("i0")}));
  service.run(seconds(1));
  EXPECT_EQ(service.failures["i1"], 0);
  EXPECT_GE(service.taken["new"], 1);
  const Candidate gone = service.candidates.choose({}, service.now, service.rng);
  service.take(list({endpoint("other")}));
  EXPECT_FALSE(service.candidates.failed(gone.use, milliseconds(1), service.now));
}

TEST_CASE("the same seed gives the same choices") {
  Service one(many("i", 5));
  Service other(many("i", 5));
  one.run(seconds(2));
  other.run(seconds(2));
  EXPECT(one.taken == other.taken);
}

TEST_CASE("what sticks to an instance stays there while it can, and spreads by weight") {
  const auto place = [](Candidates& candidates, std::uint64_t number, std::span<const std::uint32_t> tried = {}) {
    Rng rng(number);
    return candidates.choose(tried, MonoTime{hours(1)}, rng, number).endpoint->instance_id;
  };
  const auto places = [&](std::vector<MeshEndpoint> endpoints) {
    Candidates candidates{CandidateOptions()};
    candidates.take(list(std::move(endpoints)), MonoTime{hours(1)});
    std::vector<std::string> out;
    for (std::uint64_t number = 0; number < 4000; ++number) out.push_back(place(candidates, number));
    return out;
  };
  const auto all = places({endpoint("a"), endpoint("b"), endpoint("c", 2)});
  EXPECT_LT(std::abs(std::count(all.begin(), all.end(), "a") - 1000), 100);
  EXPECT_LT(std::abs(std::count(all.begin(), all.end(), "c") - 2000), 100);
  const auto without_b = places({endpoint("c", 2), endpoint("a")});
  for (std::size_t n = 0; n < all.size(); ++n)
    if (all[n] != "b") EXPECT_EQ(without_b[n], all[n]);
}

TEST_CASE("a sticky request is a trial only for its own instance") {
  std::vector<MeshEndpoint> endpoints{endpoint("a"), endpoint("b"), endpoint("c")};
  SUBCASE("in one zone") {}
  SUBCASE("if that is the only instance in the caller's zone") { endpoints[1].own_zone = endpoints[2].own_zone = false; }
  MonoTime now{hours(1)};
  Rng rng(1);
  Candidates candidates{CandidateOptions()};
  candidates.take(list(endpoints), now);
  const auto choose = [&](std::uint64_t user) { return candidates.choose({}, now, rng, user); };
  std::map<std::uint64_t, std::string> homes;
  for (std::uint64_t user = 0; user < 100; ++user) homes[user] = choose(user).endpoint->instance_id;
  const std::string failing = homes[0];
  REQUIRE(candidates.failed(choose(0).use, {}, now));
  EXPECT(choose(0).endpoint->instance_id != failing);

  now += CandidateOptions().ejection_time;
  for (const auto& [user, home] : homes)
    if (home != failing) EXPECT_EQ(choose(user).endpoint->instance_id, home);
  const Candidate trial = choose(0);
  EXPECT_EQ(trial.endpoint->instance_id, failing);
  EXPECT(choose(0).endpoint->instance_id != failing);  // one trial at a time
  EXPECT(candidates.answered(trial.use, {}, now));
  for (const auto& [user, home] : homes) EXPECT_EQ(choose(user).endpoint->instance_id, home);
}

}  // namespace mesh::proxy::candidates_test
