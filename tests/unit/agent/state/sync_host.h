// Fake servers, and a host that syncs with them in virtual time.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "agent/state/sync.h"
#include "tests/test.h"

namespace mesh::agent::sync_test {

inline constexpr MonoTime kStart{seconds(1000)};
inline const model::NodeId kNode("11111111-1111-1111-1111-111111111111");

inline model::Node node() {
  model::Node node;
  node.id = kNode;
  node.name = "host-a";
  node.address = "127.0.0.1";
  return node;
}

template <class Row>
void put(model::ChangeSet& changes, model::TableId table, Bytes key, Row row) {
  row.create_index = row.modify_index = changes.index;
  model::RowChange change;
  change.table_id = table;
  change.key = std::move(key);
  change.value = encode(row);
  changes.rows.push_back(std::move(change));
}

// The catalog as the servers would make it of the commands, far enough for these tests.
class FakeServers {
 public:
  void carry_out(const std::vector<model::Command>& commands) {
    for (const auto& command : commands) {
      model::ChangeSet changes;
      changes.index = catalog_.index() + 1;
      if (command.registration()) add(changes, *command.registration());
      if (command.deregistration()) remove(changes, *command.deregistration());
      catalog_ = catalog_.with_changes(changes).value();
    }
  }
  [[nodiscard]] const model::Catalog& catalog() const { return catalog_; }

  // Adds other hosts, each with an instance of `service`.
  void add_hosts(int count, const std::string& service, bool partial) {
    model::ChangeSet changes;
    changes.index = catalog_.index() + 1;
    for (int i = 0; i < count; ++i) {
      model::Node other;
      other.id = model::NodeId(fmt::format("{:08}-0000-4000-8000-000000000000", i));
      other.name = fmt::format("other-{}", i);
      put(changes, model::kTableNodes, other.id.text(), other);
      put(changes, model::kTableInstances, model::key_on_node(other.id, service),
          model::ServiceInstance{.node_id = other.id, .id = service, .name = service});
      if (partial)
        changes.rows.push_back(
            {model::kTableNodeNames, other.id.text(), encode(model::NodeName{other.name})});
    }
    const model::Topic topic = model::Topic::service(service);
    if (partial) changes.rows.push_back({model::kTableTopics, topic.key, encode(topic)});
    catalog_ = catalog_.with_changes(changes).value();
  }

 private:
  void add(model::ChangeSet& changes, const model::RegisterCommand& body) const {
    if (catalog_.node(kNode) == nullptr) put(changes, model::kTableNodes, kNode.text(), body.node);
    for (const auto& instance : body.services)
      put(changes, model::kTableInstances, model::key_on_node(kNode.text(), instance.id), instance);
    for (const auto& check : body.checks)
      put(changes, model::kTableChecks, model::key_on_node(kNode.text(), check.check_id), check);
  }
  static void remove(model::ChangeSet& changes, const model::DeregisterCommand& body) {
    model::RowChange change;
    change.table_id = body.service_id.empty() ? model::kTableChecks : model::kTableInstances;
    change.key = model::key_on_node(kNode.text(), body.service_id.empty() ? body.check_id : body.service_id);
    changes.rows.push_back(std::move(change));
  }
  model::Catalog catalog_;
};

// Lets the sync run against the servers until it sends nothing more; returns the number of commands.
inline std::size_t settle(Sync& sync, FakeServers& servers, MonoTime now,
                          std::vector<model::Command> commands) {
  std::size_t sent = 0;
  while (!commands.empty()) {
    sent += commands.size();
    REQUIRE(sent < 100);
    servers.carry_out(commands);
    const std::size_t answers = commands.size();
    commands.clear();
    for (std::size_t i = 0; i < answers; ++i) {
      auto next = sync.on_done(now, servers.catalog().index());
      EXPECT(next.empty());  // the replica does not show it yet
    }
    commands = sync.on_replica(now, servers.catalog());
  }
  return sent;
}

inline constexpr auto kPassing = model::CheckStatus::Passing;
inline constexpr auto kCritical = model::CheckStatus::Critical;

// A host whose servers respond without delay, in virtual time. Each check has the ID of its service.
struct Host {
  Host() { deliver(sync.on_replica(now, servers.catalog())); }

  void deliver(std::vector<model::Command> commands) {
    writes += settle(sync, servers, now, std::move(commands));
  }
  void update() { deliver(sync.on_local(now, local)); }
  void add_hosts(int count, const std::string& service, bool partial) {
    servers.add_hosts(count, service, partial);
    deliver(sync.on_replica(now, servers.catalog()));
  }
  void add_check(const std::string& id, const std::string& service_id) {
    model::CheckDefinition check;
    check.check_id = check.name = id;
    check.service_id = service_id;
    check.ttl = seconds(10);
    check.status = kPassing;
    REQUIRE(local.add_check(check, Source::Api).ok());
  }
  void add(const std::string& id) {
    REQUIRE(local.add_service({.name = id}, {}).ok());
    add_check(id, id);
  }
  void report(const std::string& id, model::CheckStatus status, const std::string& output = {}) {
    REQUIRE(local.report_check(id, status, output).ok());
    update();
  }
  void flip(const std::string& id) {
    report(id, local.checks().find(id)->row.status == kPassing ? kCritical : kPassing);
  }
  void flip_until_delayed(const std::string& id) {
    for (int i = 0; i < 1000 && sync.has_synced(id); ++i) flip(id);
    REQUIRE_FALSE(sync.has_synced(id));
  }
  // Leaves a change of the service "loop" waiting.
  void register_until_delayed() {
    add_hosts(100, "other", false);
    const std::uint64_t delays = sync.delays().total;
    for (std::uint16_t port = 1; sync.delays().total == delays; ++port) {
      REQUIRE(port < 2 * kRegistrationRoundBurst);
      REQUIRE(local.add_service({.name = "loop", .port = port}, {}).ok());
      update();
    }
  }
  // Completes one round, and returns the next.
  [[nodiscard]] std::vector<model::Command> finish(const std::vector<model::Command>& round) {
    servers.carry_out(round);
    for (std::size_t i = 0; i < round.size(); ++i)
      EXPECT(sync.on_done(now, servers.catalog().index()).empty());
    return sync.on_replica(now, servers.catalog());
  }
  void wait(Duration time) {
    const MonoTime end = now + time;
    while (sync.next_deadline() <= end) {
      now = std::max(now, sync.next_deadline());
      deliver(sync.on_tick(now));
    }
    now = end;
  }
  [[nodiscard]] const model::Check& row(const std::string& id) const {
    return *servers.catalog().check(kNode, id);
  }
  [[nodiscard]] bool shows_status(const std::string& id) const {
    return row(id).status == local.checks().find(id)->row.status;
  }

  FakeServers servers;
  LocalState local{node()};
  Sync sync{local, Rng(1)};
  MonoTime now = kStart;
  std::size_t writes = 0;
};

}  // namespace mesh::agent::sync_test
