// After seeded random rows, every index of the state must equal a scan of its table.
#include "model/routing/route_chain.h"
#include "server/fsm/apply.h"
#include "server/state/agent_levels.h"
#include "tests/test.h"
#include "tests/unit/model/random_config.h"

namespace mesh::server::indexes_test {

using model::RowChange;

constexpr std::uint32_t kAddresses = 12;

class RandomRows : public model::RandomConfig {
 public:
  using RandomConfig::RandomConfig;

  RowChange next() {
    static constexpr std::array kTables{&RandomRows::intention, &RandomRows::name, &RandomRows::acl_object,
                                        &RandomRows::member};
    RowChange out = one_in(5) ? row() : (this->*kTables.at(rng.below(kTables.size())))();
    if (one_in(4)) out.value.reset();
    return out;
  }
  WallTime time() { return WallTime(seconds(1 + rng.below(5))); }

 private:
  std::string id() { return fmt::format("id-{}", rng.below(16)); }

  RowChange intention() {
    model::Intention row;
    row.id = id();
    row.source = service();
    row.destination = service();
    return {model::kTableIntentions, row.id, encode(row)};
  }
  RowChange name() {
    model::Name row;
    row.service = id();
    row.address =
        model::mesh_address_text(kMeshAddressFirst + static_cast<std::uint32_t>(rng.below(kAddresses)));
    if (one_in(2)) row.released_at = time();
    return {model::kTableNames, row.service, encode(row)};
  }
  RowChange acl_object() {
    model::AclObject row;
    row.kind = one_in(2) ? model::AclKind::Token : model::AclKind::Policy;
    row.id = id();
    row.name = service();
    if (one_in(2)) row.expires_at = time();
    return {model::kTableAcl, model::acl_key(row.kind, row.id), encode(row)};
  }
  RowChange member() {
    model::Member row;
    row.name = fmt::format("host-{}", rng.below(3));
    row.node_id = model::NodeId(row.name);
    row.kind = one_in(4) ? model::JoinKind::Server : model::JoinKind::Agent;
    row.agent_level = static_cast<std::uint32_t>(rng.below(model::kCommandLevel + 1));
    if (one_in(4)) row.revoked_at = time();
    return {model::kTableMembers, row.node_id.text(), encode(row)};
  }
};

void require_intentions(const model::Catalog& catalog, const std::string& source,
                        const std::string& destination) {
  auto scanned = catalog.intentions();
  std::erase_if(scanned, [&](const auto* rule) { return !model::same_name(rule->destination, destination); });
  REQUIRE(std::ranges::is_permutation(catalog.intentions_to(destination), scanned));
  std::erase_if(scanned, [&](const auto* rule) { return !model::same_name(rule->source, source); });
  REQUIRE((catalog.intentions_between(source, destination) == scanned));
}

void require_acl_name(const model::Catalog& catalog, const std::string& name) {
  auto scanned = catalog.acl_objects(model::AclKind::Policy);
  std::erase_if(scanned, [&](const auto& policy) { return !model::same_name(policy->name, name); });
  REQUIRE((catalog.acl_named(model::AclKind::Policy, name) == (scanned.empty() ? nullptr : scanned.front())));
}

void require_free_addresses(const model::Catalog& catalog) {
  for (std::uint32_t first = kMeshAddressFirst; first <= kMeshAddressFirst + kAddresses; ++first) {
    std::uint32_t free = first;
    while (catalog.address_taken(free)) ++free;
    REQUIRE((catalog.lowest_free_address(first, free) == free));
    REQUIRE(!catalog.lowest_free_address(first, free - 1));
  }
}

void require_expiries(const State& state, WallTime time) {
  std::vector<Bytes> names;
  state.catalog().name_rows().each({}, [&](const Bytes& key, const model::Name& name) {
    if (name.released_at && *name.released_at <= time) names.push_back(key);
  });
  REQUIRE((state.expiries().keys_until(model::kTableNames, time) == names));
  std::vector<Bytes> objects;
  state.catalog().acl_rows().each({}, [&](const Bytes& key, const model::AclObject& object) {
    if (object.has_expired(time)) objects.push_back(key);
  });
  REQUIRE((state.expiries().keys_until(model::kTableAcl, time) == objects));
}

void require_levels(const State& state) {
  for (std::uint32_t level = 1; level <= model::kCommandLevel; ++level) {
    bool all = true;
    state.members().each({}, [&](const Bytes&, const model::Member& member) {
      all = all && (member.revoked_at || agent_level(state, member) >= level);
    });
    REQUIRE_EQ(check_agents_enforce(state, level, "a rule").ok(), all);
  }
}

TEST_CASE("the state's indexes equal scans of its tables") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    RandomRows rows(seed);
    State state;
    for (int step = 0; step < 400; ++step) {
      INFO("seed ", seed, ", step ", step);
      REQUIRE(state.change(rows.next(), 1).ok());
      const model::Catalog& catalog = state.catalog();
      require_intentions(catalog, rows.service(), rows.service());
      require_acl_name(catalog, rows.one_in(9) ? "Global-Management" : rows.service());
      require_free_addresses(catalog);
      require_expiries(state, rows.time());
      require_levels(state);
      std::size_t bytes = 0;
      for (const model::ConfigEntry* entry : catalog.config_entries()) bytes += encode(*entry).size();
      REQUIRE_EQ(catalog.config_bytes(), bytes);
    }
  }
}

// A trusted peer "east" exports every service, on a port that changes.
void import_service(Transaction& tx, RandomRows& rows) {
  model::Peering peering;
  peering.name = "east";
  peering.remote.emplace();
  tx.put(model::kTablePeerings, peering.name, encode(peering));
  model::Name name;
  name.service = "peer/east/" + model::fold_name(rows.service());
  name.address = fmt::format("127.190.0.1{}", name.service.back());
  name.ports.emplace_back().mesh_port = static_cast<std::uint16_t>(1 + rows.rng.below(20));
  tx.put(model::kTableImportedNames, name.service, encode(name));
}

TEST_CASE("the names that lead to peers are updated as if every routed service were visited") {
  std::size_t updates = 0;
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    RandomRows rows(seed);
    State state;
    for (std::uint64_t step = 1; step <= 300; ++step) {
      INFO("seed ", seed, ", step ", step);
      Transaction tx(state, {step, WallTime(hours(1)), {}});
      REQUIRE(tx.put_foreign(rows.row()).ok());
      if (!model::check_chains(tx.catalog()).ok()) continue;
      import_service(tx, rows);
      Transaction full = tx;
      update_names_routed_to_peers(tx);
      for (std::uint64_t n = 0; n < RandomRows::kServices; ++n) {
        const std::string service = fmt::format("s{}", n);
        const auto has = [&](model::ConfigKind kind) {
          return full.catalog().config_entry(kind, service) != nullptr;
        };
        using enum model::ConfigKind;
        if (has(ServiceRouter) || has(ServiceSplitter) || has(ServiceResolver))
          update_mesh_name(full, service);
      }
      REQUIRE((tx.changes() == full.changes()));
      updates += tx.catalog().keys_changed_since(state.catalog(), model::kTableNames).size();
      if (rows.one_in(4)) update_mesh_name(tx, rows.service());  // releases a name that is no longer routed
      state = std::move(tx).finish().state;
    }
  }
  EXPECT(updates > 20);
}

}  // namespace mesh::server::indexes_test
