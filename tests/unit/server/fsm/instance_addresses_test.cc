// An instance's mesh address is unique, does not move, and passes to no other instance during its quarantine.
#include "server/fsm/instance_addresses.h"

#include <map>

#include "model/service/instance_name.h"
#include "server/backup/saved_state.h"
#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::instance_addresses_test {

using Addresses = std::map<std::string, std::uint32_t>;  // by instance ID; 0: none

const model::NodeId kHost("00000001-0000-4000-8000-000000000000");

struct AddressSite : Applier {
  AddressSite() {
    model::InitCommand init = first_init();
    init.level = model::kCommandLevel;
    REQUIRE_EQ(run(init).code, 0);
    model::JoinTokenPutCommand put;
    put.token.id = "token";
    put.token.secret_hash = "hash";
    put.token.uses_left = 1;
    put.token.expires_at = WallTime(hours(24));
    REQUIRE_EQ(run(put).code, 0);
    model::AdmitCommand admit{
        .token_id = "token", .secret_hash = "hash", .command_level = model::kCommandLevel};
    admit.member.node_id = kHost;
    admit.member.name = "host";
    admit.leaf = {.serial = "f1", .node_id = kHost, .not_after = WallTime(hours(24))};
    REQUIRE_EQ(run(admit).code, 0);
  }

  void set_agent_level(std::uint32_t level) {
    REQUIRE_EQ(run(model::AgentLevelCommand{.node_id = kHost, .level = level}).code, 0);
  }

  // Registers SERVICE-first and the following instances in one command.
  void add(const std::string& service, int first, int count = 1, std::uint16_t port = 80) {
    model::RegisterCommand body = registration("host");
    body.node.id = kHost;
    for (int i = first; i < first + count; ++i) {
      model::ServiceDefinition definition;
      definition.name = service;
      definition.id = fmt::format("{}-{}", service, i);
      definition.port = port;
      body.services.push_back(model::instance_of(definition, kHost));
      body.services.back().mesh_address = 0x7fa40000;  // a client cannot choose it
    }
    REQUIRE_EQ(run(body).code, 0);
  }

  void remove(const std::string& service, int number) {
    REQUIRE(run(model::DeregisterCommand{.node = "host", .service_id = fmt::format("{}-{}", service, number)})
                .applied);
  }
  void remove_all() { REQUIRE(run(model::DeregisterCommand{.node = "host"}).applied); }

  // Leaves that many names in quarantine.
  void churn(int names) {
    for (int i = 0; i < names; ++i) {
      add(fmt::format("preview{}", i), 0);
      remove(fmt::format("preview{}", i), 0);
    }
  }

  // As DNS returns them. Checks that the proxy maps each back to its service and instance.
  [[nodiscard]] Addresses addresses(const std::string& service) const {
    const std::uint32_t service_address = *model::mesh_address_value(catalog().mesh_name(service)->address);
    const std::vector<model::InstanceView> views = catalog().instances_of(service);
    std::vector<model::AddressedInstance> all;
    for (const model::InstanceView& view : views) all.push_back(model::addressed(*view.instance));
    Addresses out;
    for (std::size_t i = 0; i < all.size(); ++i) {
      const auto address = model::address_of_instance(service_address, all[i], all);
      out[views[i].instance->id] = address.value_or(0);
      if (!address) continue;
      REQUIRE(model::service_address_for(*address, catalog().chunk_owners()) == service_address);
      REQUIRE(model::instance_at_address(*address, all) == all[i].hash);
    }
    return out;
  }

  [[nodiscard]] std::size_t chunks(const std::string& service) const {
    return catalog().name_rows().find(service)->chunks.size();
  }

  [[nodiscard]] std::vector<model::RestoreCommand> snapshot() const {
    model::SnapshotReader reader;
    SavedState saved(state());
    for (Bytes piece = saved.next(); !piece.empty(); piece = saved.next()) reader.feed(piece);
    model::RestoreCommand command;
    command.restore_id = Bytes(16, 'r');
    command.cluster_id = catalog().cluster()->id;
    std::vector<model::RestoreCommand> commands;
    for (auto record = reader.next(); record.ok() && *record; record = reader.next()) {
      if ((*record)->kind != model::SnapshotKind::Rows) continue;
      commands.push_back(command);
      commands.back().rows = (*record)->payload;
      ++command.sequence;
    }
    command.op = model::RestoreOp::Commit;
    for (const model::SnapshotTable& table : reader.end().tables)
      command.hashes.push_back({table.table_id, table.hash});
    commands.push_back(command);
    return commands;
  }
};

void load_rows(Applier& server, const State& state) {
  server.machine.begin_load();
  for (model::RowCursor cursor; !cursor.done;)
    for (const model::RowChange& row : state.next_rows(cursor, 1 << 20))
      REQUIRE(server.machine.load({row.table_id.value(), row.key, *row.value}).ok());
  server.index = state.catalog().index();
  REQUIRE(server.machine.end_load(raft::Index(server.index)).ok());
}

void take_free_chunks(AddressSite& site) {
  model::Name hoarder;
  hoarder.service = "hoarder";
  hoarder.address = "127.128.9.9";
  for (std::uint32_t chunk = 0; chunk < model::AddressChunk::kCount; ++chunk)
    if (!site.catalog().chunk_owners().contains(chunk)) hoarder.chunks.push_back(chunk);
  State state = site.state();
  REQUIRE(state.change({model::kTableNames, hoarder.service, encode(hoarder)}, site.index).ok());
  load_rows(site, state);
}

// Follows the addresses of one service over time.
struct AddressFaults {
  void observe(const Addresses& now) {
    for (const auto& [id, address] : now) {
      missing = missing || address == 0;
      if (address == 0) continue;
      moved = moved || first_address.try_emplace(id, address).first->second != address;
      passed_on = passed_on || first_owner.try_emplace(address, id).first->second != id;
    }
  }
  [[nodiscard]] bool any() const { return missing || moved || passed_on; }

  bool missing = false;
  bool moved = false;
  bool passed_on = false;
  Addresses first_address;
  std::map<std::uint32_t, std::string> first_owner;
};

// The number of services with a missing address, a moved one, and one that passed to another instance.
std::vector<int> grow_twenty_services(AddressSite& site, const std::string& prefix) {
  std::vector<int> counts(3);
  for (int number = 0; number < 20; ++number) {
    const std::string service = fmt::format("{}{}", prefix, number);
    AddressFaults faults;
    for (int i = 0; i < 12; ++i) {
      site.add(service, i);
      if (i >= 5) faults.observe(site.addresses(service));
    }
    counts[0] += faults.missing ? 1 : 0;
    counts[1] += faults.moved ? 1 : 0;
    counts[2] += faults.passed_on ? 1 : 0;
  }
  return counts;
}

TEST_CASE("after 4,700 deleted names, no instance address is missing, moves or passes to another instance") {
  AddressSite site;
  site.churn(4700);
  EXPECT_EQ(grow_twenty_services(site, "new"), (std::vector{0, 0, 0}));

  // With a released agent, nothing more is stored, and the blocks of 32 addresses are too small.
  site.set_agent_level(model::kReleasedLevel);
  const std::size_t chunks = site.catalog().chunk_owners().size();
  EXPECT(grow_twenty_services(site, "old")[1] > 10);
  EXPECT_EQ(site.catalog().chunk_owners().size(), chunks);

  // The upgrade retains every address, even when its competitors leave, and assigns the missing ones.
  site.set_agent_level(model::kCommandLevel);
  int repaired = 0;
  for (int number = 0; number < 20; ++number) {
    const std::string service = fmt::format("old{}", number);
    AddressFaults faults;
    faults.observe(site.addresses(service));
    repaired += std::exchange(faults.missing, false) ? 1 : 0;
    for (int i = 0; i < 12; ++i) {
      site.remove(service, i);
      site.add(service, 12 + i);
      faults.observe(site.addresses(service));
    }
    site.add(service, 0, 12);
    faults.observe(site.addresses(service));
    EXPECT_FALSE(faults.any());
  }
  EXPECT(repaired > 0);
}

TEST_CASE("an instance retains its address through changes, absence and a released agent") {
  AddressSite site;
  AddressFaults faults;
  for (int i = 0; i < 400; i += 100) site.add("web", i, 100);
  faults.observe(site.addresses("web"));
  site.add("web", 0, 400, 81);
  faults.observe(site.addresses("web"));

  site.remove_all();
  site.time += kInstanceQuarantine - seconds(1);
  site.add("web", 400, 200);
  for (int i = 300; i >= 0; i -= 100) site.add("web", i, 100);
  faults.observe(site.addresses("web"));

  site.set_agent_level(model::kReleasedLevel);
  site.remove("web", 399);
  site.add("web", 399);
  faults.observe(site.addresses("web"));
  EXPECT_FALSE(faults.any());
  EXPECT_EQ(site.state().address_holds().size(), 0U);
}

TEST_CASE("chunks follow the number of instances, and are freed after the quarantine") {
  AddressSite site;
  site.add("web", 0, 3);
  EXPECT_EQ(site.chunks("web"), 0U);
  for (int i = 3; i < 1003; i += 100) site.add("web", i, 100);
  EXPECT_EQ(site.chunks("web"), 7U);
  site.remove_all();
  EXPECT_EQ(site.chunks("web"), 7U);
  site.time += kInstanceQuarantine;
  for (int i = 0; i < 70; ++i) site.add(fmt::format("other{}", i), 0);
  EXPECT_EQ(site.chunks("web"), 0U);
  EXPECT_EQ(site.state().address_holds().size(), 0U);
  EXPECT_EQ(site.catalog().lowest_free_chunk(0), 0U);
}

TEST_CASE("without a free chunk, an instance gets no address and takes none") {
  AddressSite site;
  site.add("web", 0, 300);
  const Addresses before = site.addresses("web");
  take_free_chunks(site);

  site.add("web", 300, 100);
  AddressFaults faults;
  faults.observe(before);
  faults.observe(site.addresses("web"));
  EXPECT(faults.missing);
  EXPECT_FALSE(faults.moved);
  EXPECT_FALSE(faults.passed_on);
  EXPECT_EQ(site.catalog().instance(kHost, "web-399")->mesh_address, model::kNoAddressLeft);
}

TEST_CASE("without a free chunk, a new instance takes the address of one that left long ago") {
  AddressSite site;
  site.add("web", 0, 300);
  take_free_chunks(site);
  site.add("web", 300, 100);
  const Addresses before = site.addresses("web");
  int number = 0;
  while (!model::AddressChunk::containing(before.at(fmt::format("web-{}", number)))) ++number;
  const std::uint32_t freed = before.at(fmt::format("web-{}", number));
  site.remove("web", number);

  site.add("web", 1000);
  EXPECT_EQ(site.addresses("web").at("web-1000"), 0U);
  site.time += kInstanceQuarantineMin + seconds(1);
  site.add("web", 1001);
  EXPECT_EQ(site.addresses("web").at("web-1001"), freed);
}

TEST_CASE("in a large service from before the upgrade, registering again gives an instance an address") {
  AddressSite site;
  site.churn(4700);
  site.set_agent_level(model::kReleasedLevel);
  site.add("web", 0, 300);
  site.set_agent_level(model::kCommandLevel);
  const Addresses before = site.addresses("web");
  int number = 0;
  while (before.at(fmt::format("web-{}", number)) != 0) ++number;
  site.remove("web", number);
  site.add("web", number);
  EXPECT_NE(site.addresses("web").at(fmt::format("web-{}", number)), 0U);
}

TEST_CASE("instances that a restore removes get their addresses back in any order") {
  AddressSite site;
  site.add("web", 0, 260);
  const auto snapshot = site.snapshot();
  site.add("web", 260, 100);
  AddressFaults faults;
  faults.observe(site.addresses("web"));
  for (const model::RestoreCommand& command : snapshot) REQUIRE_EQ(site.run(command).code, 0);
  REQUIRE_EQ(site.addresses("web").size(), 260U);
  site.add("web", 360);
  for (int i = 359; i >= 260; --i) site.add("web", i);
  faults.observe(site.addresses("web"));
  EXPECT_FALSE(faults.any());
}

TEST_CASE("a server that loads its rows assigns the same addresses") {
  AddressSite site;
  site.add("web", 0, 300);
  for (int i = 0; i < 300; i += 3) site.remove("web", i);
  Applier loaded;
  load_rows(loaded, site.state());
  site.add("web", 250, 150);
  loaded.apply(site.payloads.back());
  EXPECT_EQ(loaded.state().hash(), site.state().hash());
}

}  // namespace mesh::server::instance_addresses_test
