// The indexes that spare commands a scan of the fleet must give the results of that scan, because released
// servers still make it.
#include <fmt/ranges.h>

#include "base/rng.h"
#include "model/acl/address_claims.h"
#include "model/names.h"
#include "model/policy/authorize.h"
#include "model/service/sidecar.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"
#include "tests/test.h"

namespace mesh::server::lookups_test {

using model::RowChange;

// Few distinct values, so that rows replace and compete with each other.
class FleetRows {
 public:
  explicit FleetRows(std::uint64_t seed) : rng_(seed) {}

  RowChange next() {
    static constexpr std::array kTables{&FleetRows::node_row,     &FleetRows::instance_row,
                                        &FleetRows::instance_row, &FleetRows::leaf_row,
                                        &FleetRows::member_row,   &FleetRows::intention_row};
    RowChange out = (this->*pick(kTables))();
    if (one_in(4)) out.value.reset();
    return out;
  }

  model::NodeId node_id() { return model::NodeId(fmt::format("n{}", rng_.below(4))); }
  std::string service() { return pick(std::array{"web", "WEB", "web-a", "db"}); }
  std::string serial() { return fmt::format("0{}", rng_.below(8)); }
  std::string address() { return pick(std::array{"", "10.0.0.1", "10.0.0.10", "10.0.0.2"}); }
  std::uint16_t port() { return pick(std::array<std::uint16_t, 5>{0, 80, 81, 443, 65535}); }
  WallTime time() { return WallTime(seconds(1 + rng_.below(5))); }

 private:
  bool one_in(std::uint64_t count) { return rng_.below(count) == 0; }
  template <class T, std::size_t N>
  T pick(const std::array<T, N>& values) {
    return values.at(rng_.below(N));
  }

  RowChange node_row() {
    model::Node row;
    row.id = node_id();
    row.name = row.id.text();
    row.address = address();
    if (!one_in(4)) row.version = "1";
    if (one_in(12)) row.coordinate = "x";
    return {model::kTableNodes, row.id.text(), encode(row)};
  }
  RowChange instance_row() {
    model::ServiceInstance row;
    row.node_id = node_id();
    row.id = pick(std::array{"a", "A", "B", "c"});
    row.name = service();
    row.address = address();
    for (std::uint64_t left = rng_.below(4); left > 0; --left) {
      model::ServicePort& declared = row.ports.emplace_back();
      declared.name = fmt::format("p{}", rng_.below(100));
      declared.port = port();
      if (one_in(3)) declared.mesh_port = port();
      declared.protocol = one_in(2) ? model::Protocol::Http : model::Protocol::Tcp;
    }
    if (one_in(8)) row.connect.edit().native = true;
    if (one_in(8)) row.tagged_addresses[std::string(model::kDirectAddressTag)].port = port();
    if (one_in(24)) row.proxy.edit().json = "{}";
    return {model::kTableInstances, model::key_on_node(row.node_id, row.id), encode(row)};
  }
  RowChange leaf_row() {
    model::Leaf row;
    row.serial = serial();
    row.node_id = node_id();
    row.not_after = time();
    return {model::kTableLeaves, model::leaf_key(row.not_after, row.serial), encode(row)};
  }
  RowChange member_row() {
    model::Member row;
    row.node_id = model::NodeId(fmt::format("m{}", rng_.below(60)));
    row.name = fmt::format("{}{}", one_in(4) ? "Host" : "host", rng_.below(50));
    row.kind = one_in(8) ? model::JoinKind::Server : model::JoinKind::Agent;
    row.agent_level = one_in(2) ? 3 : static_cast<std::uint32_t>(rng_.below(model::kCommandLevel + 2));
    row.ephemeral = one_in(2);
    if (one_in(4)) row.revoked_at = time();
    return {model::kTableMembers, row.node_id.text(), encode(row)};
  }
  RowChange intention_row() {
    model::Intention row;
    row.id = fmt::format("i{}", rng_.below(6));
    row.source = pick(std::array{"node/", "NODE/", ""}) + node_id().text();
    row.destination = service();
    row.action = one_in(2) ? model::IntentionAction::Deny : model::IntentionAction::Allow;
    if (one_in(4)) row.permissions.emplace_back();
    if (one_in(4)) row.jwt.emplace();
    return {model::kTableIntentions, row.id, encode(row)};
  }

  Rng rng_;
};

void after_each_row(const std::function<void(const State&, FleetRows&)>& require) {
  for (std::uint64_t seed = 1; seed <= 3; ++seed) {
    FleetRows rows(seed);
    State state;
    for (int step = 0; step < 600; ++step) {
      INFO("seed ", seed, ", step ", step);
      const RowChange row = rows.next();
      REQUIRE(state.change(row, 1).ok());
      if (step % 8 == 0) {
        REQUIRE(state.change(row, 1).ok());
        State discarded = state;
        REQUIRE(discarded.change(rows.next(), 1).ok());
      }
      require(state, rows);
    }
  }
}

TEST_CASE("port claims give the ports that a walk over all instances gives") {
  after_each_row([](const State& state, FleetRows& rows) {
    const std::string service = rows.service();
    const std::vector<model::InstanceView> all = state.catalog().instances_of(service);
    REQUIRE((state.port_claims().ports_of(state.catalog(), service) == mesh_ports_of(all)));
    const auto takes_tls = [](const model::InstanceView& view) {
      return view.instance->connect->native || model::direct_address_of(*view.instance) != nullptr;
    };
    REQUIRE_EQ(state.port_claims().takes_tls(state.catalog(), service), std::ranges::any_of(all, takes_tls));
  });
}

TEST_CASE("lookups find certificates by serial number and by node, in the table's order") {
  after_each_row([](const State& state, FleetRows& rows) {
    const std::string serial = rows.serial();
    const model::NodeId node = rows.node_id();
    std::vector<const model::Leaf*> all = rows_of(state.leaves());
    const auto first = std::ranges::find(all, serial, &model::Leaf::serial);
    REQUIRE((state.lookups().leaf_with_serial(serial) == (first == all.end() ? nullptr : *first)));
    std::erase_if(all, [&node](const model::Leaf* leaf) { return leaf->node_id != node; });
    REQUIRE((state.lookups().leaves_of(node) == all));
  });
}

std::string scan_hosts_below(const State& state, std::uint32_t level) {
  std::vector<std::string> names;
  for (const model::Member* member : rows_of(state.members()))
    if (!member->revoked_at && agent_level(state, *member) < level) names.push_back(member->name);
  std::ranges::sort(names);
  const std::size_t total = names.size();
  if (total <= 10) return fmt::format("{}", fmt::join(names, ", "));
  names.resize(10);
  return fmt::format("{} and {} more (see 'meshctl rollout')", fmt::join(names, ", "), total - 10);
}

TEST_CASE("lookups name and count older hosts as a scan of the members does") {
  after_each_row([](const State& state, FleetRows&) {
    for (const std::uint32_t level : {2U, 3U, 4U, model::kCommandLevel, model::kCommandLevel + 1})
      REQUIRE_EQ(hosts_below(state, level), scan_hosts_below(state, level));
  });
}

TEST_CASE("lookups find the first revoked ephemeral members") {
  after_each_row([](const State& state, FleetRows& rows) {
    const WallTime time = rows.time();
    std::vector<Bytes> ids;
    for (const model::Member* member : rows_of(state.members()))
      if (member->ephemeral && member->revoked_at && *member->revoked_at <= time && ids.size() < 2)
        ids.push_back(member->node_id.text());
    REQUIRE((state.expiries().keys_until(model::kTableMembers, time, 2) == ids));
  });
}

TEST_CASE("lookups know of restricted nodes and of fields that the first release lacks") {
  after_each_row([](const State& state, FleetRows& rows) {
    const model::Catalog& catalog = state.catalog();
    const std::string name = rows.node_id().text();
    const auto restricts = [&name](const model::Intention* rule) {
      const bool allows_all =
          rule->action == model::IntentionAction::Allow && rule->permissions.empty() && !rule->jwt;
      return !allows_all && model::same_name(rule->source, model::node_source(name));
    };
    REQUIRE_EQ(state.lookups().restricts_node(name), std::ranges::any_of(catalog.intentions(), restricts));
    bool extended = false;
    for (const model::Node* node : rows_of(catalog.node_rows()))
      extended = extended || !node->coordinate.empty();
    for (const auto* row : rows_of(catalog.instance_rows())) extended = extended || !row->proxy->json.empty();
    REQUIRE_EQ(state.lookups().has_extended_rows(), extended);
  });
}

TEST_CASE("lookups by address deny the registrations that a search of all nodes denies") {
  const model::Rights writer =
      model::Rights::of_rules({{model::AclResource::Service, model::AclAccess::Write, "db"}});
  std::size_t denied = 0;
  after_each_row([&](const State& state, FleetRows& rows) {
    const std::string address = rows.address();
    std::set<std::string_view> holders;
    for (const model::Node* node : rows_of(state.catalog().node_rows()))
      if (!address.empty() && node->address == address) holders.insert(node->id);
    for (const model::ServiceInstance* row : rows_of(state.catalog().instance_rows()))
      if (!address.empty() && row->address == address) holders.insert(row->node_id);
    REQUIRE(std::ranges::equal(state.lookups().nodes_at(address), holders));

    model::RegisterCommand body;
    body.node.name = "external";
    body.node.address = address;
    body.services.emplace_back().port = rows.port();
    const model::Command command = model::make_command(body);
    const auto nodes_at = [&state](const std::string& host) { return state.lookups().nodes_at(host); };
    const Status searched = model::check_address_claims(writer, state.catalog(), command);
    REQUIRE_EQ(error_text(model::check_address_claims(writer, state.catalog(), command, nodes_at)),
               error_text(searched));
    if (!searched.ok()) ++denied;
  });
  EXPECT_GT(denied, 20);
}

TEST_CASE("lookups erase exactly the quota rows from before the last month") {
  constexpr std::uint32_t kDays = 130;
  State state;
  for (std::uint32_t day = 0; day < kDays; ++day) {
    model::QuotaRow row;
    row.key = fmt::format("api/{}", day);
    row.use.day = day;
    REQUIRE(state.change({model::kTableQuotas, row.key, encode(row)}, 1).ok());
  }
  for (const std::uint32_t today : {1U, 31U, 58U, 59U, 89U, 90U, 120U, 400U}) {
    CAPTURE(today);
    Clock clock;
    clock.time = WallTime(hours(24) * today);
    Transaction tx(state, {2, clock.time, {}});
    tx.put(model::kTableClock, {}, encode(clock));
    model::QuotaAddCommand report;
    report.node_id = "n";
    REQUIRE(apply(tx, report).ok());
    for (std::uint32_t day = 0; day < kDays; ++day)
      REQUIRE_EQ(tx.state().quotas().find(fmt::format("api/{}", day)) == nullptr,
                 model::quota_month(day) + 1 < model::quota_month(today));
  }
}

}  // namespace mesh::server::lookups_test
