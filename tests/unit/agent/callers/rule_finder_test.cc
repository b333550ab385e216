#include "agent/callers/rule_finder.h"

#include <filesystem>

#include "model/service/shared_unit.h"
#include "tests/unit/agent/callers/fake_host.h"

namespace mesh::agent::rule_finder_test {

struct NoneNow final : proxy::CgroupNow {
  proxy::Below is_below(std::uint64_t, const std::string&) const override { return proxy::Below::No; }
};

struct World {
  std::shared_ptr<FakeHost> host = std::make_shared<FakeHost>();
  RuleFinder finder{std::make_unique<FakeHostView>(host)};
  std::vector<ServiceProcess> services;
  FoundRules last;

  void add(std::string service, std::uint16_t port, model::ProcessMatch rule = {}) {
    const std::string id = service + "-" + std::to_string(services.size());
    services.push_back({id, std::move(service), std::move(rule), {net::Address{net::IpAddress::loopback(), port}}});
  }
  void look() { last = finder.find(services); }
  [[nodiscard]] std::string who(const proxy::CallerFacts& facts) const {
    const auto match = last.rules->match(facts, NoneNow());
    if (match.service == nullptr) return "node";
    return match.rival == nullptr ? *match.service : *match.service + " or " + *match.rival;
  }
  [[nodiscard]] std::string note(const std::string& id) const {
    const auto found = last.notes.find(id);
    return found == last.notes.end() ? std::string() : found->second.text + (found->second.to_fix ? " (fix)" : "");
  }
};

model::ProcessMatch user(std::string name) { return {.unit = {}, .cgroup = {}, .user = std::move(name), .exe = {}}; }
model::ProcessMatch unit(std::string name) { return {.unit = std::move(name), .cgroup = {}, .user = {}, .exe = {}}; }

TEST_CASE("a written user is a service's user, by name or number; an unknown one guards the service all the same") {
  World world;
  world.host->users = {{"shop", 1000}};
  world.add("web", 1, user("shop"));
  world.add("db", 2, user("nobody-knows"));
  world.look();
  EXPECT_EQ(world.who({.uid = 1000}), "web");
  EXPECT_EQ(world.who({.uid = 0}), "node");
  EXPECT(world.last.rules->guards("db"));
  EXPECT_EQ(world.note("db-1"), "there is no user nobody-knows on this host (fix)");
  EXPECT_EQ(world.host->cgroup_reads, 0);
}

TEST_CASE("a written unit is its cgroup and all below; it follows a restart, and guards the service while it is stopped") {
  World world;
  world.add("web", 1, unit("web.service"));
  world.look();
  EXPECT_EQ(world.note("web-0"), "the unit web.service is not running");
  EXPECT(world.last.rules->guards("web"));
  EXPECT_EQ(world.last.rules->rules()[0].folder, world.host->cgroup_root.file("system.slice/web.service"));
  const auto first = world.host->cgroup("system.slice/web.service");
  const auto below = world.host->cgroup("system.slice/web.service/worker");
  const auto other = world.host->cgroup("system.slice/web.service.d");
  world.look();
  EXPECT_EQ(world.note("web-0"), "");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = first}), "web");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = below}), "web");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = other}), "node");
  std::filesystem::rename(world.host->cgroup_root.file("system.slice/web.service"), world.host->cgroup_root.file("old"));
  const auto second = world.host->cgroup("system.slice/web.service");
  world.look();
  EXPECT_EQ(world.who({.uid = 5, .cgroup = second}), "web");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = first}), "node");
}

TEST_CASE("a template ranks below a rule for one instance and above a rule for its slice") {
  World world;
  world.add("pool", 1, unit("my-worker@.service"));
  world.add("first", 2, unit("my-worker@1.service"));
  world.look();
  EXPECT_EQ(world.note("pool-0"), "no instance of my-worker@.service is running");
  const std::string slice = "system.slice/system-my\\x2dworker.slice";
  EXPECT_EQ(world.last.rules->rules()[1].folder, world.host->cgroup_root.file(slice + "/my-worker@1.service"));
  world.add("slice", 3, {.unit = {}, .cgroup = slice, .user = "5", .exe = {}});
  const auto first = world.host->cgroup(slice + "/my-worker@1.service");
  const auto second = world.host->cgroup(slice + "/my-worker@2.service/child");
  const auto guest = world.host->cgroup(slice + "/guest.service");
  world.look();
  EXPECT_EQ(world.who({.uid = 5, .cgroup = first}), "first");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = second}), "pool");
  EXPECT_EQ(world.who({.uid = 5, .cgroup = guest}), "slice");
  world.host->listeners[4] = {.uid = 5, .inode = 1, .cgroup_id = second};
  world.add("inferred", 4);
  world.look();
  EXPECT_EQ(world.who({.uid = 5, .cgroup = second}), "pool");
}

TEST_CASE("a management port belongs to the application whose processes listen there") {
  for (const model::ProcessMatch& rule : {model::ProcessMatch{}, user("5"), unit("app.service")}) {
    World world;
    const auto cgroup = world.host->cgroup("system.slice/app.service");
    const auto other = world.host->cgroup("system.slice/other.service");
    world.add("app-management", 2);
    world.add("app", 1, rule);
    world.services[0].is_management = true;
    world.host->listeners[1] = world.host->listeners[2] = {.uid = 5, .inode = 1, .cgroup_id = cgroup};
    world.look();
    EXPECT_EQ(world.who({.uid = 5, .cgroup = cgroup}), "app");
    EXPECT(world.last.notes.empty());
    world.host->listeners.clear();
    world.look();
    EXPECT_EQ(world.who({.uid = 5, .cgroup = cgroup}), "app");
    world.host->listeners[2] = {.uid = 6, .inode = 2, .cgroup_id = other};
    world.look();
    EXPECT_EQ(world.who({.uid = 6, .cgroup = other}), "app-management");
  }
}

TEST_CASE("a name alone does not make a service the management port of another") {
  World world;
  world.add("user", 1);
  world.add("user-management", 2);
  world.host->listeners[1] = world.host->listeners[2] = {.uid = 5, .inode = 1, .cgroup_id = {}};
  world.look();
  EXPECT_EQ(world.who({.uid = 5}), "node");
}

TEST_CASE("a registered port is closed only for the application's listener, and outlasts a deregistration") {
  World world;
  world.add("app", 1, user("5"));
  world.services[0].closes_own_ports = true;
  const auto is_closed = [&world](std::optional<uid_t> listener, std::uint64_t inode) {
    world.host->listeners.clear();
    if (listener) world.host->listeners[1] = {.uid = listener, .inode = inode, .cgroup_id = {}};
    world.look();
    return world.last.addresses["app-0"].own_ports.contains(1);
  };
  EXPECT_FALSE(is_closed(0, 1));
  EXPECT(is_closed(5, 2));
  EXPECT(is_closed({}, 0));
  EXPECT_FALSE(is_closed(0, 3));
  EXPECT(is_closed(5, 4));
  world.services.clear();
  EXPECT(is_closed(5, 4));
  EXPECT_FALSE(is_closed({}, 0));
}

// A closed service on port 80 of a host with a floating address and a container bridge.
struct Multihomed : World {
  explicit Multihomed(model::ProcessMatch rule = {}, const std::string& tagged = {}) {
    model::Node node;
    node.address = "10.0.0.1";
    model::ServiceDefinition web;
    web.name = "web";
    web.port = 80;
    web.exposure = model::Exposure::Mesh;
    if (!tagged.empty()) web.tagged_addresses["vip"].address = tagged;
    add("web", 80, std::move(rule));
    services[0].addresses = declared_addresses(node, model::instance_of(web, {}), "");
  }
  // "SECONDARY... / FOREIGN...", with `own` on loopback and the node's address, and `other` on the rest.
  std::string sort(const std::optional<net::SocketFacts>& own, const std::optional<net::SocketFacts>& other) {
    host->listeners.clear();
    if (own) host->listeners[80] = *own;
    const auto on = [](const char* ip, const char* interface) { return net::AssignedAddress{*net::IpAddress::parse(ip), interface, false}; };
    host->addresses = {{on("127.0.0.1", "lo"), own}, {on("10.0.0.1", "eth0"), own}, {on("10.0.0.50", "eth0:1"), other},
                       {on("172.17.0.1", "docker0"), other}};
    look();
    std::string out;
    for (const net::Address& at : last.addresses.at("web-0").secondary) out += at.ip.to_string() + " ";
    out += "/";
    for (const net::Address& at : last.addresses.at("web-0").foreign) out += " " + at.ip.to_string();
    return out;
  }
};

constexpr net::SocketFacts kOnWildcard{.uid = 5, .inode = 1, .cgroup_id = 7, .wildcard = true};
constexpr net::SocketFacts kOnOneAddress{.uid = 5, .inode = 2, .cgroup_id = 7, .wildcard = false};
constexpr net::SocketFacts kOtherApplication{.uid = 6, .inode = 3, .cgroup_id = 8, .wildcard = false};

TEST_CASE("a wildcard listener has the floating addresses of the node's interface, also while it restarts") {
  Multihomed world;
  EXPECT_EQ(world.sort({}, {}), "/");
  EXPECT_EQ(world.sort(kOnWildcard, kOnWildcard), "10.0.0.50 /");
  EXPECT_EQ(world.sort({}, {}), "10.0.0.50 /");
  EXPECT_EQ(world.sort({}, kOtherApplication), "/");
  EXPECT_EQ(world.sort(kOnOneAddress, {}), "/");
}

TEST_CASE("a tagged address is secondary only while the host has it, and is never foreign") {
  EXPECT_EQ(Multihomed({}, "172.17.0.1").sort(kOnOneAddress, {}), "172.17.0.1 /");
  EXPECT_EQ(Multihomed({}, "192.0.2.1").sort(kOnOneAddress, {}), "/");
  EXPECT_EQ(Multihomed({}, "172.17.0.1").sort(kOnOneAddress, kOtherApplication), "/ 10.0.0.50");
}

TEST_CASE("an address is foreign only if its listener cannot be the service's") {
  EXPECT_EQ(Multihomed().sort(kOnOneAddress, kOtherApplication), "/ 10.0.0.50 172.17.0.1");
  net::SocketFacts other = kOnOneAddress;
  other.inode = 4;
  EXPECT_EQ(Multihomed().sort(kOnOneAddress, other), "/");
  other = kOtherApplication;
  other.wildcard = true;
  EXPECT_EQ(Multihomed().sort(kOnOneAddress, other), "/");
  EXPECT_EQ(Multihomed(user("6")).sort(kOnOneAddress, kOtherApplication), "/");
  EXPECT_EQ(Multihomed(user("5")).sort({}, kOtherApplication), "/ 10.0.0.50 172.17.0.1");
  EXPECT_EQ(Multihomed(unit("web.service")).sort({}, kOtherApplication), "/");  // its cgroup is newer than the look
}

TEST_CASE("unit and user both hold or the rule does not; the narrowest of several rules decides") {
  World world;
  world.host->users = {{"shop", 1000}};
  const auto slice = world.host->cgroup("apps/shop");
  const auto cart = world.host->cgroup("apps/shop/cart");
  world.add("shop", 1, {.unit = {}, .cgroup = "apps/shop", .user = {}, .exe = {}});
  world.add("cart", 2, {.unit = {}, .cgroup = "/apps/shop/cart", .user = "shop", .exe = {}});
  world.add("site", 3, user("shop"));
  world.look();
  EXPECT_EQ(world.who({.uid = 1000, .cgroup = cart}), "cart");
  EXPECT_EQ(world.who({.uid = 1001, .cgroup = cart}), "shop");
  EXPECT_EQ(world.who({.uid = 1000, .cgroup = slice}), "shop");
  EXPECT_EQ(world.who({.uid = 1000, .cgroup = 1}), "site");
  world.add("other", 4, user("1000"));
  world.look();
  EXPECT_EQ(world.who({.uid = 1000, .cgroup = 1}), "site or other");
}

TEST_CASE("without a rule the user that listens on the port is the service's, and is remembered while nobody listens") {
  World world;
  world.add("web", 80);
  world.look();
  EXPECT_EQ(world.who({.uid = 1000}), "node");
  EXPECT_FALSE(world.last.rules->guards("web"));
  EXPECT_EQ(world.note("web-0"), "nothing has listened on its ports yet");
  world.host->listeners[80] = {.uid = 1000};
  world.look();
  EXPECT_EQ(world.who({.uid = 1000}), "web");
  EXPECT(world.last.rules->guards("web"));
  world.host->listeners.clear();
  world.look();
  EXPECT_EQ(world.who({.uid = 1000}), "web");
  world.host->listeners[80] = {.uid = 1001};
  world.look();
  EXPECT_EQ(world.who({.uid = 1001}), "web");
  EXPECT_EQ(world.who({.uid = 1000}), "node");
  world.services.clear();
  world.look();
  EXPECT(*world.last.rules == proxy::ProcessRules());
  world.add("web", 80);
  world.host->listeners.clear();
  world.look();
  EXPECT_EQ(world.who({.uid = 1001}), "node");  // registered anew: nothing is remembered
}

TEST_CASE("root and a user of several services identify nobody by default") {
  World world;
  world.add("web", 80);
  world.add("api", 81);
  world.add("admin", 82);
  world.add("web", 83);
  world.host->listeners = {{80, {.uid = 33}}, {81, {.uid = 33}}, {82, {.uid = 0}}, {83, {.uid = 34}}};
  world.look();
  EXPECT_EQ(world.who({.uid = 33}), "node");
  EXPECT_EQ(world.who({.uid = 0}), "node");
  EXPECT_EQ(world.who({.uid = 34}), "web");
  EXPECT_EQ(world.note("web-0"), "the user 33 listens on its port but also runs api (fix)");
  EXPECT_EQ(world.note("api-1"), "the user 33 listens on its port but also runs web (fix)");
  EXPECT_EQ(world.note("admin-2"), "root listens on its port, and the root user alone cannot identify a service (fix)");
  world.services[0].rule = user("33");  // written: web is the user's, api still cannot have it
  world.look();
  EXPECT_EQ(world.who({.uid = 33}), "web");
  EXPECT_EQ(world.note("api-1"), "the user 33 listens on its port but also runs web (fix)");
}

TEST_CASE("without a rule the unit that listens on the port is the service, also as root and with a shared user") {
  World world;
  const auto web = world.host->cgroup("system.slice/web.service");
  const auto db = world.host->cgroup("system.slice/db.service/main");
  world.add("web", 80);
  world.add("db", 81);
  world.host->listeners = {{80, {.uid = 0, .cgroup_id = web}}, {81, {.uid = 0, .cgroup_id = db}}};
  world.look();
  EXPECT_EQ(world.who({.uid = 33, .cgroup = web}), "web");
  EXPECT_EQ(world.who({.uid = 0, .cgroup = db}), "db");
  EXPECT_EQ(world.who({.uid = 0, .cgroup = 1}), "node");
  std::filesystem::remove_all(world.host->cgroup_root.file("system.slice/web.service"));
  world.host->listeners.erase(80);
  world.look();
  EXPECT(world.last.rules->guards("web"));
  EXPECT_EQ(world.note("web-0"), "the unit web.service is not running");
  const auto again = world.host->cgroup("system.slice/web.service");  // it calls before it listens
  world.look();
  EXPECT_EQ(world.who({.uid = 33, .cgroup = again}), "web");
}

TEST_CASE("a unit by default is the listening user's part of it; of root's it is all, since workers have another user") {
  World world;
  const auto web = world.host->cgroup("system.slice/web.service");
  world.add("web", 80);
  world.host->listeners[80] = {.uid = 33, .cgroup_id = web};
  world.look();
  EXPECT_EQ(world.who({.uid = 33, .cgroup = web}), "web");
  EXPECT_EQ(world.who({.uid = 34, .cgroup = web}), "node");
  EXPECT_EQ(world.who({.uid = 0, .cgroup = web}), "node");
  EXPECT_EQ(world.who({.uid = 33, .cgroup = 1}), "node");
  world.add("all", 81, {.unit = {}, .cgroup = "system.slice/web.service", .user = {}, .exe = {}});
  world.look();
  EXPECT_EQ(world.who({.uid = 33, .cgroup = web}), "all");  // written before a default
}

TEST_CASE("a unit that starts programs of many stands for none of them") {
  World world;
  const auto cron = world.host->cgroup("system.slice/cron.service");
  const auto docker = world.host->cgroup("system.slice/docker.service");
  const auto manager = world.host->cgroup("init.scope");
  const auto pair = world.host->cgroup("system.slice/pair.service");
  for (std::uint16_t port = 80; port < 85; ++port) world.add("s" + std::to_string(port), port);
  world.host->listeners = {{80, {.uid = 4001, .cgroup_id = cron}}, {81, {.uid = 0, .cgroup_id = docker}}, {82, {.uid = 0, .cgroup_id = manager}},
                           {83, {.uid = 0, .cgroup_id = pair}}, {84, {.uid = 5, .cgroup_id = pair}}};
  world.look();
  EXPECT_EQ(world.who({.uid = 4002, .cgroup = cron}), "node");
  EXPECT_EQ(world.who({.uid = 4001, .cgroup = cron}), "s80");
  EXPECT_EQ(world.who({.uid = 4001, .cgroup = 1}), "s80");  // its user, wherever it is
  EXPECT_EQ(world.who({.uid = 0, .cgroup = docker}), "node");
  EXPECT_EQ(world.note("s81-1"), "root listens on its port in docker.service, which also runs unrelated processes (fix)");
  EXPECT_EQ(world.note("s82-2"), "systemd listens on its port (socket activation), so the port does not identify its processes (fix)");
  EXPECT_EQ(world.note("s83-3"), "root listens on its port in pair.service, a unit shared with s84 (fix)");
  EXPECT_FALSE(model::stands_for_itself("cron.service"));
  EXPECT_FALSE(model::stands_for_itself("user@1000.service"));
  EXPECT_FALSE(model::stands_for_itself("sshd@3-10.0.0.1.service"));
  EXPECT_FALSE(model::stands_for_itself("pm2-shop.service"));
  EXPECT_FALSE(model::stands_for_itself("session-4.scope"));
  EXPECT_FALSE(model::stands_for_itself(""));
  EXPECT(model::stands_for_itself("postgresql@15-main.service"));
  EXPECT(model::stands_for_itself("cron-report.service"));
}

TEST_CASE("two services of one unit are told apart by their users, if they have their own") {
  World world;
  const auto unit = world.host->cgroup("system.slice/both.service");
  world.add("web", 80);
  world.add("api", 81);
  world.host->listeners = {{80, {.uid = 1, .cgroup_id = unit}}, {81, {.uid = 2, .cgroup_id = unit}}};
  world.look();
  EXPECT_EQ(world.who({.uid = 1, .cgroup = unit}), "web");
  EXPECT_EQ(world.who({.uid = 2, .cgroup = unit}), "api");
  EXPECT_EQ(world.who({.uid = 3, .cgroup = unit}), "node");
}

TEST_CASE("a scan looks up each address once, and the next scan looks it up again") {
  World world;
  world.add("web", 80);
  world.add("web", 80);
  for (ServiceProcess& service : world.services) service.ipv6_ports = {80};
  world.host->listeners = {{80, {.uid = 1}}};
  world.look();
  EXPECT_EQ(world.host->listener_reads, 2);  // 127.0.0.1 and ::1
  EXPECT_EQ(world.who({.uid = 1}), "web");
  world.host->listeners = {{80, {.uid = 2}}};
  world.look();
  EXPECT_EQ(world.who({.uid = 1}), "node");
  EXPECT_EQ(world.who({.uid = 2}), "web");
}

TEST_CASE("the kernel's view knows the users of this host and the socket that listens") {
  auto view = KernelHostView::open();
  REQUIRE(view.ok());
  EXPECT_EQ(*(*view)->uid_of("root"), 0u);
  EXPECT(outcome_of((*view)->uid_of("no-such-user-here")) == Code::NotFound);
  EXPECT(outcome_of((*view)->listener_at({net::IpAddress::loopback(), 1})) == Code::NotFound);
}

TEST_CASE("each unit of a list is ranked on its own, and all require the user") {
  World world;
  world.add("wiki", 1, {.unit = "wiki.service", .user = "5", .units = {"wiki.service", "jobs@.service"}});
  world.add("mail", 2, unit("jobs@mail.service"));
  world.look();
  EXPECT_EQ(world.note("wiki-0"), "none of the units wiki.service, jobs@.service is running");
  const auto job = world.host->cgroup("system.slice/system-jobs.slice/jobs@1.service");
  const auto mail = world.host->cgroup("system.slice/system-jobs.slice/jobs@mail.service");
  world.look();
  EXPECT_EQ(world.note("wiki-0"), "");
  const auto main = world.host->cgroup("system.slice/wiki.service");
  world.look();
  for (const std::uint64_t cgroup : {main, job}) {
    EXPECT_EQ(world.who({.uid = 5, .cgroup = cgroup}), "wiki");
    EXPECT_EQ(world.who({.uid = 6, .cgroup = cgroup}), "node");
  }
  EXPECT_EQ(world.who({.uid = 5, .cgroup = mail}), "mail");
}

TEST_CASE("a marked scope outranks every rule, but only for a registered service, which it does not guard") {
  World world;
  world.add("wiki", 1);
  world.add("thief", 2, {.unit = "a.scope", .user = "0"});
  const auto scope = [&world](const std::string& name, const std::string& service) {
    world.host->run_scopes.push_back({"meshctl.slice/" + name, encode(model::RunOrigin{.service = service})});
    return world.host->cgroup("meshctl.slice/" + name);
  };
  const auto marked = scope("a.scope", "wiki");
  const auto unregistered = scope("b.scope", "shop");
  const auto unmarked = scope("c.scope", "");
  world.look();
  EXPECT_EQ(world.who({.uid = 0, .cgroup = marked}), "wiki");
  EXPECT_EQ(world.who({.uid = 0, .cgroup = unregistered}), "node");
  EXPECT_EQ(world.who({.uid = 0, .cgroup = unmarked}), "node");
  EXPECT_FALSE(world.last.rules->guards("wiki"));
}

TEST_CASE("a service's origin is its rule, completed by the last listener that matched it") {
  World world;
  world.add("shop", 1, user("5"));
  world.add("wiki", 2, {.unit = "a.service", .units = {"a.service", "b@.service"}});
  const auto origin = [&world](const std::string& service) {
    world.look();
    const model::RunOrigin& found = world.last.origins.at(service);
    std::string text = found.uid ? std::to_string(*found.uid) : "?";
    for (const std::string& path : found.cgroups) text += " " + path;
    return text;
  };
  EXPECT_EQ(origin("wiki"), "? system.slice/a.service system.slice/system-b.slice/b@.service");
  world.host->listeners[1] = {.uid = 6, .cgroup_id = world.host->cgroup("system.slice/other.service")};
  EXPECT_EQ(origin("shop"), "5");
  world.host->listeners[1] = {.uid = 5, .cgroup_id = world.host->cgroup("apps.slice/shop.service")};
  world.host->listeners[2] = {.uid = 7, .cgroup_id = world.host->cgroup("apps.slice/b@1.service")};
  world.look();
  world.host->listeners.clear();
  EXPECT_EQ(origin("shop"), "5 apps.slice/shop.service");
  EXPECT_EQ(origin("wiki"), "7 apps.slice/b@1.service system.slice/a.service");
  world.services[0].rule = user("8");
  EXPECT_EQ(origin("shop"), "8");
}

}  // namespace mesh::agent::rule_finder_test
