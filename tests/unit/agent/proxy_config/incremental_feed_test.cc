// After random changes, feeds that saw every version must agree with new ones, and a partial catalog must
// agree with the complete one on everything that it has loaded.
#include "agent/capture/registered_feed.h"
#include "agent/proxy_config/gateway_view.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/rng.h"
#include "tests/test.h"

namespace mesh::agent::incremental_feed_test {

using model::Catalog;
using model::ConfigKind;
using model::RowChange;
using model::Topic;

constexpr std::uint64_t kNodes = 3;
constexpr std::uint64_t kServices = 4;  // s0 is the terminating gateway

model::NodeId node_id(std::uint64_t n) {
  return model::NodeId(fmt::format("aaaaaaaa-0000-4000-8000-{:012}", n));
}

class RandomSite {
 public:
  explicit RandomSite(std::uint64_t seed) : rng_(seed) {}

  void change() {
    static constexpr std::array kRows{&RandomSite::node,  &RandomSite::instance, &RandomSite::instance,
                                      &RandomSite::check, &RandomSite::name,     &RandomSite::entry};
    RowChange row = (this->*kRows.at(rng_.below(kRows.size())))();
    if (one_in(6)) row.value.reset();
    REQUIRE(complete.change(row, 1).ok());  // the index never moves
    const Topic topic = Topic::service(service());
    if (one_in(4) && topics_.erase(topic) == 0) topics_.insert(topic);
    if (one_in(30)) partial_ = !partial_;
  }

  // The agent's next catalog. Sometimes it shares no structure with the previous one.
  Catalog replicate(const Catalog& previous) {
    const Catalog base = one_in(10) ? Catalog() : previous;
    return *base.with_changes({1, (partial_ ? subscribed() : complete).changes_since(base)});
  }

  Catalog complete;

 private:
  bool one_in(std::uint64_t n) { return rng_.below(n) == 0; }
  std::string service() { return fmt::format("s{}", rng_.below(kServices)); }
  std::string address() { return fmt::format("10.0.0.{}", 1 + rng_.below(3)); }
  std::uint16_t port() { return one_in(2) ? 80 : 81; }
  model::Protocol protocol() { return one_in(2) ? model::Protocol::Tcp : model::Protocol::Http; }

  RowChange node() {
    model::Node row;
    row.id = node_id(rng_.below(kNodes));
    row.name = fmt::format("host-{}", rng_.next());
    row.address = address();
    row.mesh_port = port();
    return {model::kTableNodes, row.id.text(), encode(row)};
  }
  RowChange instance() {
    model::ServiceInstance row;
    row.node_id = node_id(rng_.below(kNodes));
    row.id = service();
    row.name = one_in(4) ? service() : row.id;
    row.ports = {{"main", port(), protocol(), 0}};
    if (one_in(3)) row.address = address();
    if (row.name == "s0")
      row.kind = model::ServiceKind::TerminatingGateway;
    else if (one_in(2))
      row.owner = model::Owner::Catalog;
    return {model::kTableInstances, model::key_on_node(row.node_id, row.id), encode(row)};
  }
  RowChange check() {
    model::Check row;
    row.node_id = node_id(rng_.below(kNodes));
    row.check_id = one_in(2) ? "a" : "b";
    if (!one_in(3)) row.service_id = service();
    row.status = one_in(2) ? model::CheckStatus::Passing : model::CheckStatus::Critical;
    return {model::kTableChecks, model::key_on_node(row.node_id, row.check_id), encode(row)};
  }
  RowChange name() {
    model::Name row;
    row.service = service();
    row.address = fmt::format("127.128.{}.1{}", rng_.below(2), row.service.back());
    row.ports = {{port(), "main", protocol()}};
    if (one_in(8)) row.released_at = WallTime(hours(1));
    return {model::kTableNames, row.service, encode(row)};
  }
  RowChange entry() {
    model::ConfigEntry row;
    row.name = service();
    if (one_in(3)) {
      row.kind = ConfigKind::TerminatingGateway;
      row.name = "s0";
      row.services.emplace_back().name = one_in(2) ? "*" : service();
    } else if (one_in(2)) {
      row.kind = ConfigKind::ServiceResolver;
      row.subsets[one_in(2) ? "v1" : "v2"].only_passing = one_in(2);
      row.panic_threshold = one_in(2) ? 0 : 90;
    } else {
      row.kind = one_in(2) ? ConfigKind::ServiceDefaults : ConfigKind::ProxyDefaults;
      if (row.kind == ConfigKind::ProxyDefaults) row.name = "global";
      row.protocol = row.config.protocol = protocol();
    }
    return {model::config_table(row.kind), model::config_key(row.kind, row.name), encode(row)};
  }

  [[nodiscard]] Catalog subscribed() const {
    std::vector<RowChange> rows = complete.changes_since({});
    std::erase_if(rows, [](const RowChange& row) {
      return model::descriptor_of(row.table_id).audience != model::Audience::Agents;
    });
    for (const Topic& topic : topics_) {
      rows.push_back({model::kTableTopics, topic.key, encode(topic)});
      for (auto id = complete.next_node_in(topic, {}); !id.empty(); id = complete.next_node_in(topic, id))
        for (const auto& [place, hash] : complete.topic_rows(topic, id))
          rows.push_back({place.first, place.second, complete.row(place.first, place.second)});
    }
    for (const model::Node* row : complete.nodes()) {
      rows.push_back({model::kTableNodeNames, row->id.text(), encode(model::NodeName{row->name})});
      rows.push_back({model::kTableAddresses, row->id.text(),
                      encode(model::PackedAddresses{encode(model::addresses_on(complete, row->id))})});
    }
    return *Catalog().with_changes({1, rows});
  }

  Rng rng_;
  model::TopicSet topics_{Topic::node(node_id(0)), Topic::addresses()};
  bool partial_ = false;
};

struct Feeds {
  void update(const Catalog& catalog) {
    model::Node own;
    own.id = node_id(0);
    const auto view = std::make_shared<const AgentView>(AgentView{
        .datacenter = "dc1", .domain = {}, .local = LocalState(own), .catalog = catalog, .leader = {}});
    snapshot = proxy.update({catalog, gateways.extend(view, {})->local, "dc1", "uuid.mesh", nullptr, {}});
    registered.update(catalog);
  }
  ProxyFeed proxy;
  GatewayView gateways;
  RegisteredFeed registered;
  mesh::proxy::ProxySnapshotPtr snapshot;
};

void require_same_where_loaded(const Feeds& actual, const Feeds& expected) {
  const auto fields = [](const proxy::ServiceEndpoints& of) {
    return std::tie(of.ports, of.in_panic, of.here, of.http_ports);
  };
  std::size_t loaded = 0;
  for (const auto& [target, endpoints] : *expected.snapshot->endpoints) {
    if (!is_loaded(*actual.snapshot, endpoints->service)) continue;
    ++loaded;
    const auto found = find_endpoints(*actual.snapshot, target);
    REQUIRE((found != nullptr && fields(*found) == fields(*endpoints)));
  }
  REQUIRE(actual.snapshot->endpoints->size() == loaded);
  REQUIRE(std::ranges::equal(*actual.snapshot->routes, *expected.snapshot->routes));
  REQUIRE((actual.registered.addresses() == expected.registered.addresses()));
  for (std::uint64_t n = 0; n < kNodes; ++n)
    REQUIRE(node_name(*actual.snapshot, node_id(n).text()) ==
            node_name(*expected.snapshot, node_id(n).text()));
}

TEST_CASE("incremental feeds agree with feeds built from scratch") {
  std::size_t unloaded = 0;
  std::size_t terminated = 0;
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    RandomSite site(seed);
    Catalog catalog;
    Feeds incremental;
    for (int step = 0; step < 200; ++step) {
      INFO("seed ", seed, ", step ", step);
      for (int n = 0; n <= step % 3; ++n) site.change();
      catalog = site.replicate(catalog);
      Feeds fresh;
      Feeds complete;
      incremental.update(catalog);
      fresh.update(catalog);
      complete.update(site.complete);
      require_same_where_loaded(incremental, complete);
      require_same_where_loaded(fresh, incremental);
      REQUIRE(incremental.snapshot->unloaded->size() == fresh.snapshot->unloaded->size());
      REQUIRE((*incremental.snapshot->instances == *fresh.snapshot->instances));
      REQUIRE(complete.snapshot->unloaded->empty());
      unloaded += fresh.snapshot->unloaded->size();
      terminated += fresh.snapshot->instances->size();
    }
  }
  EXPECT(unloaded > 100);
  EXPECT(terminated > 100);
}

TEST_CASE("without a server, a host routes to its own healthy instance of an unloaded service") {
  model::Node own;
  own.id = node_id(0);
  own.name = "host";
  model::ServiceInstance instance;
  instance.node_id = own.id;
  instance.id = "web";
  instance.name = "web";
  instance.owner = model::Owner::Agent;
  instance.weights.passing = 1;
  instance.ports = {{"main", 80, model::Protocol::Http, 0}};
  model::Name name;
  name.service = "web";
  name.address = "127.128.0.1";
  const Topic topic = Topic::node(own.id.text());
  Catalog catalog;
  REQUIRE(catalog.change({model::kTableTopics, topic.key, encode(topic)}, 1).ok());
  REQUIRE(catalog.change({model::kTableNodes, own.id.text(), encode(own)}, 1).ok());
  REQUIRE(
      catalog.change({model::kTableInstances, model::key_on_node(own.id, "web"), encode(instance)}, 1).ok());
  REQUIRE(catalog.change({model::kTableNames, "web", encode(name)}, 1).ok());
  EndpointFeed feed;
  proxy::ProxySnapshot snapshot;
  for (const bool offline : {false, true, false, true}) {
    feed.update(catalog, own, offline, snapshot);
    REQUIRE_EQ(is_loaded(snapshot, "web"), offline);
  }
  EXPECT(find_endpoints(snapshot, "web")->ports.at("main").at(0).local);
  model::Check check;
  check.node_id = own.id;
  check.check_id = "disk";
  check.status = model::CheckStatus::Critical;
  REQUIRE(catalog.change({model::kTableChecks, model::key_on_node(own.id, "disk"), encode(check)}, 1).ok());
  feed.update(catalog, own, true, snapshot);
  EXPECT_FALSE(is_loaded(snapshot, "web"));
}

}  // namespace mesh::agent::incremental_feed_test
