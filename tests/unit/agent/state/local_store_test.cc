#include "agent/state/local_store.h"

#include "agent/state/record_file.h"
#include "base/os/file.h"
#include "net/loop/work_queue.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::local_store_test {

constexpr WallTime kThen{hours(500'000)};

model::Node node() {
  model::Node node;
  node.id = model::NodeId("11111111-1111-1111-1111-111111111111");
  node.name = "host-a";
  return node;
}

model::ServiceDefinition service(std::string name, Duration ttl = {}) {
  model::ServiceDefinition definition;
  definition.name = std::move(name);
  definition.port = 8080;
  definition.protocol = model::Protocol::Http;
  definition.tags = {"v1"};
  if (ttl != Duration{}) {
    model::CheckDefinition check;
    check.ttl = ttl;
    definition.checks = {check};
  }
  return definition;
}

model::CheckDefinition tcp_check(std::string id, std::string service_id = {}) {
  model::CheckDefinition check;
  check.check_id = check.name = std::move(id);
  check.service_id = std::move(service_id);
  check.tcp = "127.0.0.1:1";
  return check;
}

// `local`, as the next run of the agent has it `pause` later, its configuration having put in what `next` holds.
LocalState after_restart(const LocalState& local, Duration pause, LocalState next = LocalState(node())) {
  const auto stored = parse_local_store(encode_local_store(local, kThen), node().id);
  REQUIRE(stored.ok());
  EXPECT(restore_local(*stored, kThen + pause, next).empty());
  return next;
}

model::CheckStatus status_of(const LocalState& local, std::string_view check) {
  const LocalCheck* found = local.checks().find(check);
  REQUIRE(found != nullptr);
  return found->row.status;
}

TEST_CASE("services and checks that were registered through the API come back as they were") {
  LocalState local(node());
  model::ServiceDefinition web = service("Web", seconds(30));
  web.ports = {{.name = "main", .port = 8080, .protocol = model::Protocol::Grpc, .mesh_port = 80},
               {.name = "admin", .port = 9090, .protocol = model::Protocol::Tcp, .mesh_port = 0}};
  web.meta = {{"team", "shop"}};
  web.preserve_client_ip = true;
  REQUIRE(local.add_service(web, {}).ok());
  REQUIRE(local.add_check(tcp_check("disk"), Source::Api).ok());
  REQUIRE(local.add_check(tcp_check("extra", "web"), Source::Api).ok());
  const LocalState next = after_restart(local, seconds(1));
  REQUIRE_EQ(next.services().size(), 1);
  EXPECT(next.services().find("web")->instance == local.services().find("web")->instance);
  EXPECT(next.services().find("web")->preserve_client_ip == true);
  EXPECT(next.services().find("web")->source == Source::Api);
  REQUIRE_EQ(next.checks().size(), 3);
  for (const auto& [id, check] : local.checks()) {
    const LocalCheck* again = next.checks().find(id);
    REQUIRE(again != nullptr);
    EXPECT(again->definition == check.definition);
    EXPECT(again->row == check.row);
    EXPECT(again->source == Source::Api);
  }
}

TEST_CASE("what was taken out of service stays out of it, until that ends") {
  LocalState local(node()), next(node());
  REQUIRE(local.add_service(service("web"), {.source = Source::File}).ok());
  REQUIRE(next.add_service(service("web"), {.source = Source::File}).ok());
  REQUIRE(local.begin_maintenance("WEB", "new disk").ok());
  REQUIRE(local.begin_maintenance("", "").ok());
  EXPECT_EQ(outcome_of(local.begin_maintenance("db", "")), Code::NotFound);
  LocalState after = after_restart(local, hours(30), next);
  EXPECT_EQ(status_of(after, "_node_maintenance"), model::CheckStatus::Critical);
  EXPECT_EQ(after.checks().find(maintenance_check_id("web"))->row.notes, "new disk");
  REQUIRE(
      after.add_service(service("web"), {.source = Source::File, .replace_existing_checks = true}).ok());  // a reload
  EXPECT_EQ(status_of(after, maintenance_check_id("web")), model::CheckStatus::Critical);
  REQUIRE(after.end_maintenance("web").ok());
  REQUIRE(after.end_maintenance("").ok());
  REQUIRE(after.end_maintenance("").ok());
  EXPECT(after.checks().empty());
}

TEST_CASE("what the configuration says is not kept, but its checks keep their status") {
  LocalState local(node());
  model::ServiceDefinition web = service("web");
  web.checks = {tcp_check("web-tcp")};
  REQUIRE(local.add_service(web, {.source = Source::File}).ok());
  REQUIRE(local.report_check("web-tcp", model::CheckStatus::Passing, "connected").ok());
  EXPECT(after_restart(local, seconds(1)).services().empty());
  LocalState configured(node());
  REQUIRE(configured.add_service(web, {.source = Source::File}).ok());
  const LocalState next = after_restart(local, seconds(1), configured);
  EXPECT_EQ(status_of(next, "web-tcp"), model::CheckStatus::Passing);
  EXPECT_EQ(next.checks().find("web-tcp")->row.output, "connected");
}

TEST_CASE("a check whose definition changed starts anew") {
  LocalState local(node());
  REQUIRE(local.add_check(tcp_check("disk"), Source::File).ok());
  REQUIRE(local.report_check("disk", model::CheckStatus::Passing, "").ok());
  LocalState configured(node());
  auto other = tcp_check("disk");
  other.tcp = "127.0.0.1:2";
  REQUIRE(configured.add_check(other, Source::File).ok());
  EXPECT_EQ(status_of(after_restart(local, seconds(1), configured), "disk"), model::CheckStatus::Critical);
}

TEST_CASE("a service of the configuration wins over a kept one with its id") {
  LocalState local(node());
  REQUIRE(local.add_service(service("web"), {}).ok());
  LocalState configured(node());
  auto mine = service("web");
  mine.port = 1234;
  REQUIRE(configured.add_service(mine, {.source = Source::File}).ok());
  const LocalState next = after_restart(local, seconds(1), configured);
  EXPECT_EQ(next.services().find("web")->instance.port, 1234);
  EXPECT(next.services().find("web")->source == Source::File);
}

TEST_CASE("a report of a TTL check counts for its time, a result of the agent's own for five minutes") {
  LocalState local(node());
  REQUIRE(local.add_service(service("web", seconds(30)), {}).ok());
  REQUIRE(local.add_check(tcp_check("disk"), Source::Api).ok());
  REQUIRE(local.report_check("service:web", model::CheckStatus::Passing, "").ok());
  REQUIRE(local.report_check("disk", model::CheckStatus::Passing, "").ok());
  const auto status_after = [&](std::string_view check, Duration pause) {
    return status_of(after_restart(local, pause), check);
  };
  EXPECT_EQ(status_after("service:web", seconds(29)), model::CheckStatus::Passing);
  EXPECT_EQ(status_after("service:web", seconds(30)), model::CheckStatus::Critical);
  EXPECT_EQ(status_after("service:web", seconds(-1)), model::CheckStatus::Critical);  // the clock was set back
  EXPECT_EQ(status_after("disk", kStoredStatusAgeMax - seconds(1)), model::CheckStatus::Passing);
  EXPECT_EQ(status_after("disk", kStoredStatusAgeMax), model::CheckStatus::Critical);
}

TEST_CASE("a check that the agent runs must pass again after a reboot") {
  LocalState local(node());
  REQUIRE(local.add_service(service("web", seconds(30)), {}).ok());
  REQUIRE(local.add_check(tcp_check("disk"), Source::Api).ok());
  for (const char* id : {"service:web", "disk"}) REQUIRE(local.report_check(id, model::CheckStatus::Passing, "").ok());
  const auto status_after = [&](std::string_view check, std::string_view saved_in, std::string_view read_in) {
    LocalState next(node());
    EXPECT(restore_local(parse_local_store(encode_local_store(local, kThen, saved_in), node().id, read_in).value(), kThen, next).empty());
    return status_of(next, check);
  };
  EXPECT_EQ(status_after("disk", "first", "second"), model::CheckStatus::Critical);
  EXPECT_EQ(status_after("disk", "first", "first"), model::CheckStatus::Passing);
  EXPECT_EQ(status_after("disk", "", "first"), model::CheckStatus::Passing);  // the file of an older release
  EXPECT_EQ(status_after("disk", "first", ""), model::CheckStatus::Passing);
  EXPECT_EQ(status_after("service:web", "first", "second"), model::CheckStatus::Passing);
}

TEST_CASE("a status is restored although the time to deregistration was raised") {
  LocalState local(node()), next(node());
  auto check = tcp_check("disk");
  check.deregister_after = seconds(5);
  REQUIRE(local.add_check(check, Source::File).ok());
  REQUIRE(local.report_check("disk", model::CheckStatus::Passing, "").ok());
  check.deregister_after = model::kDeregisterAfterMin;
  REQUIRE(next.add_check(check, Source::File).ok());
  EXPECT_EQ(status_of(after_restart(local, {}, next), "disk"), model::CheckStatus::Passing);
}

TEST_CASE("the clock of a TTL check stands still while the agent is down") {
  LocalState local(node());
  REQUIRE(local.add_service(service("web", seconds(30)), {}).ok());
  local.note_report("service:web", kThen - seconds(20));
  EXPECT(after_restart(local, seconds(15)).checks().find("service:web")->reported_at == kThen - seconds(5));
}

TEST_CASE("the file of another node is refused, and what can no longer be registered is named") {
  LocalState local(node());
  REQUIRE(local.add_service(service("web"), {}).ok());
  const Bytes file = encode_local_store(local, kThen);
  EXPECT_EQ(outcome_of(parse_local_store(file, model::NodeId("another"))), Code::Precondition);
  auto stored = parse_local_store(file, node().id);
  REQUIRE(stored.ok());
  stored->records[0].service->name = "dns/../../evil";
  LocalState next(node());
  const auto refused = restore_local(*stored, kThen, next);
  REQUIRE_EQ(refused.size(), 1);
  EXPECT(refused[0].starts_with("service web: name contains a slash"));
  EXPECT(next.services().empty());
}

struct StoreRig {
  TempDir folder = std::move(TempDir::make()).value();
  net::Loop loop{"test"};
  std::unique_ptr<net::WorkQueue> disk = std::make_unique<net::WorkQueue>(loop.ref(), net::WorkerPool::blocking());
  std::unique_ptr<LocalStore> store;
  int saved = 0;

  StoreRig() { open(); }
  void open() { store = std::make_unique<LocalStore>(loop, *disk, folder.path(), [this] { ++saved; }); }
  void end(const LocalState& local) {
    store->flush(local);
    store.reset();
    disk.reset();
    disk = std::make_unique<net::WorkQueue>(loop.ref(), net::WorkerPool::blocking());
  }
};

TEST_CASE("registrations that come while one is written share the next write") {
  StoreRig rig;
  LocalState local(node());
  for (const char* name : {"a", "b", "c"}) {
    REQUIRE(local.add_service(service(name), {}).ok());
    rig.store->changed(local);
  }
  REQUIRE(net::wait_for(rig.loop, [&] { return rig.store->outcome(local.revision()).has_value(); }));
  EXPECT_EQ(rig.saved, 2);
  rig.open();
  const auto stored = rig.store->load(node().id);
  REQUIRE(stored.has_value());
  EXPECT_EQ(stored->records.size(), 3);
}

TEST_CASE("a changed status is written later, with what else has changed by then, or at the end") {
  StoreRig rig;
  LocalState local(node());
  REQUIRE(local.add_check(tcp_check("disk"), Source::File).ok());
  rig.store->status_changed(local);
  net::settle(rig.loop);
  EXPECT_EQ(rig.saved, 0);
  REQUIRE(local.report_check("disk", model::CheckStatus::Passing, "").ok());
  rig.end(local);
  rig.open();
  const auto stored = rig.store->load(node().id);
  REQUIRE(stored.has_value());
  REQUIRE_EQ(stored->records.size(), 1);
  EXPECT_EQ(stored->records[0].status, model::CheckStatus::Passing);
}

TEST_CASE("a registration survives a restart although its file could not be replaced") {
  StoreRig rig;
  LocalState local(node());
  const auto add = [&](const char* name) {
    REQUIRE(local.add_service(service(name), {}).ok());
    rig.store->changed(local);
    REQUIRE(net::wait_for(rig.loop, [&] { return rig.store->outcome(local.revision()).has_value(); }));
  };
  const auto services_after_restart = [&] {
    rig.open();
    return rig.store->load(node().id).value_or(StoredLocal()).records.size();
  };
  add("a");
  const std::string obstacle = rig.folder.file("services/local.tmp");
  REQUIRE(make_dirs(obstacle + "/in-the-way").ok());
  for (const char* name : {"b", "c", "d"}) {
    add(name);
    EXPECT(rig.store->outcome(local.revision())->ok());
    EXPECT_EQ(rig.store->counts().failures_total, 1);
    EXPECT_EQ(services_after_restart(), local.services().size());
  }

  // An earlier release knows only the regular file.
  REQUIRE(remove_tree(obstacle).ok());
  REQUIRE(write_file_atomic(rig.folder.file("services/local"), encode_local_store(LocalState(node()), {})).ok());
  EXPECT_EQ(services_after_restart(), 0);
}

TEST_CASE("an outdated reserved copy does not return when the regular file is lost") {
  StoreRig rig;
  LocalState local(node());
  const std::string obstacle = rig.folder.file("services/local.tmp");
  REQUIRE(make_dirs(obstacle + "/in-the-way").ok());
  for (const char* name : {"a", "b"}) {
    REQUIRE(local.add_service(service(name), {}).ok());
    rig.store->changed(local);
    REQUIRE(net::wait_for(rig.loop, [&] { return rig.store->outcome(local.revision()).has_value(); }));
    REQUIRE(remove_tree(obstacle).ok());
  }
  EXPECT_EQ(rig.store->counts().failures_total, 1);
  REQUIRE(remove_tree(rig.folder.file("services/local")).ok());
  rig.open();
  EXPECT(!rig.store->load(node().id).has_value());
}

TEST_CASE("a folder that cannot be written is an error, and a damaged file counts as none") {
  StoreRig rig;
  const std::string folder = rig.folder.file("services");
  REQUIRE(write_file_atomic(folder, "a file in the way").ok());
  LocalState local(node());
  REQUIRE(local.add_service(service("web"), {}).ok());
  rig.store->changed(local);
  REQUIRE(net::wait_for(rig.loop, [&] { return rig.store->outcome(local.revision()).has_value(); }));
  EXPECT_EQ(rig.store->counts().failures_total, 1);
  EXPECT(!rig.store->outcome(local.revision())->ok());
  REQUIRE(remove_tree(folder).ok());
  REQUIRE(make_dirs(folder).ok());
  REQUIRE(write_file_atomic(folder + "/local", "meshlocl\1garbage").ok());
  EXPECT(!rig.store->load(node().id).has_value());
}

}  // namespace mesh::agent::local_store_test
