// UDP between proxies, with real sockets for the applications. The test takes the kernel's place as the
// source.
#include <set>

#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/listeners/handed_connection.h"
#include "agent/proxy/udp/router.h"
#include "base/os/file.h"
#include "net/socket/sockets.h"
#include "net/socket/udp.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::udp_test {

using model::IntentionAction;

const net::Address kLogs{net::IpAddress::v4(0x7f800002), 514};
const ProxyLimits kShortReplyWait{.udp_reply_wait = milliseconds(100)};

struct Senders final : DatagramSource {
  void start(net::Loop&, DatagramReceiver& to) override {
    receiver = &to;
    if (is_ready) become_ready();
  }
  void become_ready() {
    is_ready = true;
    receiver->on_ready();
  }
  void stop() override { receiver = nullptr; }
  bool reply(const SenderFlow& flow, ByteView payload) override {
    if (is_ready) replies[flow.socket].emplace_back(payload);
    return is_ready;
  }
  void send(std::uint64_t socket, ByteView payload, const net::Address& to = kLogs) {
    receiver->on_datagram({socket, uid, {net::IpAddress::loopback(), 40'000}, to}, {.uid = uid}, payload);
    receiver->on_batch_end(0);
  }

  bool is_ready = true;
  std::uint32_t uid = 1000;
  DatagramReceiver* receiver = nullptr;
  std::map<std::uint64_t, std::vector<Bytes>> replies;
};

struct Application {
  explicit Application(net::Loop& loop) {
    auto bound = net::UdpSocket::bind(loop, {net::IpAddress::loopback(), 0}, {},
                                      [this](const net::Address& from, ByteView data) {
                                        received.emplace_back(data);
                                        clients.insert(from);
                                        if (echoes) socket->send(from, data);
                                      });
    REQUIRE(bound.ok());
    socket = std::move(*bound);
  }

  std::unique_ptr<net::UdpSocket> socket;
  std::vector<Bytes> received;
  std::set<net::Address> clients;
  bool echoes = false;
};

// web runs on host a. Each host has an instance of logs, but a knows only those given to offer().
struct UdpHosts {
  explicit UdpHosts(const ProxyLimits& limits = kShortReplyWait) : UdpHosts(limits, limits) {}
  UdpHosts(const ProxyLimits& limits, const ProxyLimits& limits_of_b)
      : a(loop, pool, authority, 41, limits, &senders, folder.file("host-41")),
        b(loop, pool, authority, 42, limits_of_b, nullptr, folder.file("host-42")),
        c(loop, pool, authority, 43, limits) {
    a.next.portless = table_of<PortlessNames>({{kLogs.ip, ServiceName::local("logs")}});
    a.next.processes = std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"web", 1000}});
    a.ids.services["web"] = authority.service("web", a.node_id);
    for (const auto& [host, application] :
         {std::pair(&a, &on_a), std::pair(&b, &on_b), std::pair(&c, &on_c)}) {
      LocalInstance instance{.id = "logs-1", .service = "logs", .dial = {}, .main_port = {}};
      instance.udp["udp/514"] = application->socket->local();
      host->next.instances = std::make_shared<const LocalInstances>(LocalInstances{{"logs-1", instance}});
      host->ids.services["logs"] = authority.service("logs", host->node_id);
      host->allow_all();
      host->publish();
    }
    offer({b.endpoint("logs-1")});
  }
  void offer(std::vector<MeshEndpoint> list, std::vector<DirectAddress> direct = {}) {
    for (MeshEndpoint& one : list) one.local = one.node_id == a.next.node_id;
    auto service = std::make_shared<ServiceEndpoints>();
    service->udp_ports["udp/514"] = std::move(list);
    service->udp_direct = std::move(direct);
    a.next.endpoints = table_of<EndpointTable>({{"logs", service}});
    a.publish();
  }
  bool until(auto condition) { return net::wait_for(loop, condition); }
  [[nodiscard]] double dropped(const std::string& reason = {}) const {
    return a.metric("meshd_proxy_udp_dropped_total", {reason});
  }
  [[nodiscard]] double calls(const std::string& result) const {
    return a.metric("meshd_proxy_calls_total", {"source=\"web\"", "destination=\"logs\"", result});
  }

  TempDir folder = TempDir::make().value();
  net::Loop loop{"test"};
  net::HandshakePool pool{{.threads = 1}};
  TestAuthority authority;
  Senders senders;
  Host a, b, c;
  Application on_a{loop}, on_b{loop}, on_c{loop};
};

TEST_CASE("udp: datagrams of any size and their replies keep their boundaries and flows") {
  UdpHosts hosts;
  Application* application = &hosts.on_b;
  SUBCASE("on another host") {}
  SUBCASE("on the same host") {
    application = &hosts.on_a;
    hosts.offer({hosts.a.endpoint("logs-1")});
  }
  application->echoes = true;
  const std::vector<Bytes> sent{"first", "", Bytes(65'507, 'x'), Bytes(65'507, 'y'), "last"};
  for (const Bytes& datagram : sent) hosts.senders.send(1, datagram);
  hosts.senders.send(2, "other");
  REQUIRE(
      hosts.until([&] { return hosts.senders.replies[1].size() == 5 && !hosts.senders.replies[2].empty(); }));
  EXPECT(hosts.senders.replies[1] == sent);
  EXPECT(hosts.senders.replies[2] == std::vector<Bytes>{"other"});
  EXPECT_EQ(application->clients.size(), 2);
  EXPECT_EQ(hosts.a.metric("meshd_proxy_udp_datagrams_total", {"kind=\"sent\""}), 6);
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: an address in a chunk reaches only the instance that stores it") {
  UdpHosts hosts;
  const std::uint32_t first = model::AddressChunk(7).first();
  std::vector<MeshEndpoint> list{hosts.b.endpoint("logs-1"), hosts.c.endpoint("logs-1")};
  list[0].stored_address = first;
  list[1].stored_address = first + 1;
  auto service = std::make_shared<ServiceEndpoints>();
  service->ports[""] = service->udp_ports["udp/514"] = list;
  auto name = std::make_shared<model::Name>();
  name->address = kLogs.ip.to_string();
  hosts.a.next.chunk_owners = table_of<model::ChunkOwners>({{7, name}});
  hosts.a.next.endpoints = table_of<EndpointTable>({{"logs", service}});
  hosts.a.publish();
  for (const std::uint32_t n : {2U, 1U, 0U})
    hosts.senders.send(n + 1, std::to_string(n), {net::IpAddress::v4(first + n), 514});
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() + hosts.on_c.received.size() == 2; }));
  EXPECT(hosts.on_b.received == std::vector<Bytes>{"0"});
  EXPECT(hosts.on_c.received == std::vector<Bytes>{"1"});
  EXPECT_EQ(hosts.dropped(), 1);
}

TEST_CASE("udp: a backlog from the handshake does not overflow the application's socket") {
  UdpHosts hosts;
  std::vector<Bytes> sent;
  for (int n = 0; n < 5'000; ++n) hosts.senders.send(1, sent.emplace_back(std::to_string(n)));
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == sent.size(); }));
  EXPECT(hosts.on_b.received == sent);
  REQUIRE(hosts.until([&] { return hosts.calls("succeeded") != 0; }));
}

TEST_CASE("udp: one-shot senders share a tunnel, and replace old flows but not an active one") {
  UdpHosts hosts({.connections_max = 400});
  for (std::size_t n = 1; n <= 30; ++n) {
    hosts.senders.send(0, "steady");
    for (std::size_t i = 0; i < 19; ++i) hosts.senders.send((n * 100) + i, "once");
    hosts.on_b.clients.clear();
    REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == n * 20; }));
  }
  EXPECT_EQ(hosts.b.metric("meshd_proxy_accepted_total"), 1);
  EXPECT_EQ(hosts.b.metric("meshd_proxy_udp_flows"), 100);
  const std::set<net::Address> last_round = std::exchange(hosts.on_b.clients, {});
  hosts.senders.send(0, "steady");
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  EXPECT(last_round.contains(*hosts.on_b.clients.begin()));
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: a full queue drops and counts the excess") {
  UdpHosts hosts;
  const Bytes large(60'000, 'x');
  for (int n = 0; n < 200; ++n) hosts.senders.send(1, large);
  const double dropped = hosts.dropped("OVERLOADED");
  EXPECT(dropped > 0);
  REQUIRE(hosts.until([&] { return static_cast<double>(hosts.on_b.received.size()) + dropped == 200; }));
}

TEST_CASE("udp: a policy change stops an open flow, and audit mode lets it continue") {
  UdpHosts hosts;
  hosts.senders.send(1, "allowed");
  REQUIRE(hosts.until([&] { return hosts.calls("succeeded") == 1; }));
  model::Intention rule = intention("rule-1", "web", "logs", IntentionAction::Deny);
  hosts.b.rules({rule}, IntentionAction::Allow);
  hosts.b.publish();
  REQUIRE(hosts.until([&] { return hosts.a.metric("meshd_proxy_open_connections") == 0; }));
  hosts.senders.send(1, "denied");
  hosts.senders.send(2, "denied");
  REQUIRE(hosts.until([&] { return hosts.calls("rejected") == 1; }));
  EXPECT_EQ(hosts.dropped("DENIED_BY_INTENTION"), 2);

  rule.audit = true;
  hosts.b.rules({rule}, IntentionAction::Allow);
  hosts.b.publish();
  hosts.senders.send(1, "audited");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 2; }));
  EXPECT(hosts.on_b.received == std::vector<Bytes>{"allowed", "audited"});
  EXPECT_EQ(hosts.b.metric("meshd_proxy_audited_total"), 1);
}

TEST_CASE("udp: a datagram without a destination is counted by its reason") {
  UdpHosts hosts;
  hosts.senders.send(1, "x", {kLogs.ip, 515});
  hosts.senders.send(1, "x", {net::IpAddress::v4(0x7f800003), 514});
  MeshEndpoint unhealthy = hosts.b.endpoint("logs-1");
  unhealthy.healthy = false;
  hosts.offer({unhealthy});
  hosts.senders.send(1, "x");
  for (const char* reason : {"PORT_UNKNOWN", "NO_ROUTE", "NO_HEALTHY_INSTANCE"})
    EXPECT_EQ(hosts.dropped(reason), 1);
  REQUIRE(hosts.until([&] { return hosts.calls("failed") == 1; }));
  const auto failures = hosts.a.proxy->failures().list(hosts.loop.now());
  EXPECT(!failures.empty());
  EXPECT(std::ranges::all_of(failures, &RecentFailure::udp));
}

TEST_CASE("udp: the source learns of each datagram that found no listener") {
  UdpHosts hosts;
  hosts.on_b.socket.reset();
  net::settle(hosts.loop, 2);
  for (int n = 0; n < 10; ++n) hosts.senders.send(1, "lost");
  REQUIRE(hosts.until([&] { return hosts.dropped("CONNECT_REFUSED") == 10 && hosts.calls("failed") != 0; }));
  EXPECT_EQ(hosts.b.metric("meshd_proxy_accepted_total"), 1);
}

TEST_CASE("udp: a flow stays with its instance until that fails") {
  UdpHosts hosts;
  hosts.senders.send(1, "first");
  hosts.offer({hosts.b.endpoint("logs-1"), hosts.c.endpoint("logs-1")});
  for (int n = 0; n < 9; ++n) {
    hosts.a.publish();
    hosts.senders.send(1, "more");
  }
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 10; }));

  SUBCASE("its check fails") {
    MeshEndpoint unhealthy = hosts.b.endpoint("logs-1");
    unhealthy.healthy = false;
    hosts.offer({unhealthy, hosts.c.endpoint("logs-1")});
  }
  SUBCASE("its application exits") {
    hosts.on_b.socket.reset();
    net::settle(hosts.loop, 2);
    hosts.senders.send(1, "lost");
    REQUIRE(hosts.until([&] { return hosts.dropped("CONNECT_REFUSED") == 1; }));
  }
  SUBCASE("its agent stops") {
    bool drained = false;
    hosts.b.proxy->drain(hosts.loop.now() + net::kTestPatience, hosts.loop.ref(), [&] { drained = true; });
    hosts.senders.send(1, "in flight");
    REQUIRE(hosts.until([&] { return drained && hosts.a.closed("outbound", "CONNECTED") == 1; }));
    EXPECT_EQ(hosts.on_b.received.size(), 11);
    EXPECT_EQ(hosts.dropped(), 0);
  }
  hosts.senders.send(1, "moved");
  REQUIRE(hosts.until([&] { return hosts.on_c.received == std::vector<Bytes>{"moved"}; }));
}

TEST_CASE("udp: datagrams do not wait for a silent host as long as a connection would") {
  UdpHosts hosts({.silence_timeout = hours(1)});
  const auto silent = net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_STREAM});
  REQUIRE(silent.ok());
  REQUIRE(::listen(silent->get(), 8) == 0);
  MeshEndpoint endpoint = hosts.b.endpoint("logs-1");
  endpoint.mesh = net::local_endpoint(silent->get()).address();
  hosts.offer({endpoint});
  hosts.senders.send(1, "old");
  REQUIRE(hosts.until([&] { return hosts.dropped("HOST_TIMEOUT") == 1; }));
  hosts.offer({hosts.c.endpoint("logs-1")});
  hosts.senders.send(1, "new");
  REQUIRE(hosts.until([&] { return hosts.on_c.received == std::vector<Bytes>{"new"}; }));
}

TEST_CASE("udp: flows follow a host to its new address, and the old one ejects nothing") {
  UdpHosts hosts({.silence_timeout = hours(1)});
  auto old = net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_STREAM});
  REQUIRE(old.ok());
  REQUIRE(::listen(old->get(), 8) == 0);
  MeshEndpoint endpoint = hosts.b.endpoint("logs-1");
  endpoint.mesh = net::local_endpoint(old->get()).address();
  hosts.offer({endpoint});
  hosts.senders.send(1, "waiting");

  const net::Address registered{net::IpAddress::v4(0x0a000003), 514};
  hosts.offer({hosts.b.endpoint("logs-1"), hosts.c.endpoint("logs-1")},
              {{registered, hash_of(endpoint), "udp/514", 0, false}});
  hosts.senders.send(2, "new flow", direct_capture_address(kLogs.ip, registered));
  hosts.senders.send(1, "old flow");
  const auto delivered = [&] { return hosts.on_b.received.size() + hosts.on_c.received.size(); };
  REQUIRE(hosts.until([&] { return delivered() >= 2; }));
  old->reset();
  REQUIRE(hosts.until([&] { return delivered() == 3; }));
  hosts.senders.send(3, "later", direct_capture_address(kLogs.ip, registered));
  REQUIRE(hosts.until([&] { return delivered() == 4; }));
  EXPECT(hosts.on_c.received.empty());
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: an ejection ends when the host's new address is known") {
  UdpHosts hosts;
  const auto old = net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_STREAM});
  REQUIRE(old.ok());
  MeshEndpoint endpoint = hosts.b.endpoint("logs-1");
  endpoint.mesh = net::local_endpoint(old->get()).address();
  const net::Address registered{net::IpAddress::v4(0x0a000003), 514};
  const std::vector<DirectAddress> direct{{registered, hash_of(endpoint), "udp/514", 0, false}};
  hosts.offer({endpoint, hosts.c.endpoint("logs-1")}, direct);
  hosts.senders.send(1, "before", direct_capture_address(kLogs.ip, registered));
  REQUIRE(hosts.until([&] { return !hosts.on_c.received.empty(); }));
  hosts.offer({hosts.b.endpoint("logs-1"), hosts.c.endpoint("logs-1")}, direct);
  hosts.senders.send(2, "after", direct_capture_address(kLogs.ip, registered));
  REQUIRE(hosts.until([&] { return hosts.on_b.received == std::vector<Bytes>{"after"}; }));
}

TEST_CASE("udp: a deregistered instance's port receives nothing more") {
  UdpHosts hosts;
  hosts.senders.send(1, "first");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 1; }));
  hosts.b.next.instances = std::make_shared<const LocalInstances>();
  hosts.b.publish();
  hosts.senders.send(1, "second");
  REQUIRE(hosts.until([&] { return hosts.dropped("INSTANCE_UNKNOWN") == 1; }));
  EXPECT_EQ(hosts.on_b.received.size(), 1);
}

TEST_CASE("udp: an open tunnel follows a change of its instance") {
  UdpHosts hosts;
  hosts.senders.send(1, "first");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 1; }));
  LocalInstances changed = *hosts.b.next.instances;
  changed.at("logs-1").udp["udp/514"] = hosts.on_c.socket->local();
  SUBCASE("its address") {}
  SUBCASE("also preserve_client_ip") { changed.at("logs-1").client_ip = ClientIpSetting{}; }
  hosts.b.next.instances = std::make_shared<const LocalInstances>(changed);
  hosts.b.publish();
  hosts.senders.send(1, "second");
  REQUIRE(hosts.until([&] { return hosts.on_c.received == std::vector<Bytes>{"second"}; }));
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: a captured address that is not pinned reaches its instance while that is usable") {
  UdpHosts hosts;
  const net::Address registered{net::IpAddress::v4(0x0a000003), 514};
  const net::Address mesh = direct_capture_address(kLogs.ip, registered);
  MeshEndpoint dialed = hosts.c.endpoint("logs-1");
  const auto reaches = [&](const Application& application) {
    hosts.offer({hosts.b.endpoint("logs-1"), dialed}, {{registered, hash_of(dialed), "udp/514", 0, false}});
    const std::size_t before = application.received.size();
    for (std::uint64_t n = 0; n < 20; ++n) hosts.senders.send(n, "poll", mesh);
    return hosts.until([&] { return application.received.size() == before + 20; });
  };
  EXPECT(reaches(hosts.on_c));
  dialed.healthy = false;
  EXPECT(reaches(hosts.on_b));
  dialed.healthy = true;
  EXPECT(reaches(hosts.on_c));
}

TEST_CASE("udp: flows are balanced unless they address one instance") {
  UdpHosts hosts;
  const net::Address registered{net::IpAddress::v4(0x0a000003), 514};
  hosts.offer({hosts.b.endpoint("logs-1"), hosts.c.endpoint("logs-1")},
              {{registered, hash_of(hosts.c.endpoint("logs-1")), "udp/514", 0}});
  for (std::uint64_t n = 0; n < 50; ++n) {
    hosts.senders.send(n, "any");
    hosts.senders.send(n, "pinned", direct_capture_address(kLogs.ip, registered));
  }
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() + hosts.on_c.received.size() == 100; }));
  EXPECT_EQ(std::ranges::count(hosts.on_c.received, "pinned"), 50);
  EXPECT(std::ranges::count(hosts.on_c.received, "any") > 0);
  EXPECT(!hosts.on_b.received.empty());
}

TEST_CASE("udp: a source agent that drains delivers what it has taken") {
  UdpHosts hosts;
  hosts.on_b.echoes = true;
  hosts.senders.send(1, "query");
  bool drained = false;
  hosts.a.proxy->drain(hosts.loop.now() + net::kTestPatience, hosts.loop.ref(), [&] { drained = true; });
  REQUIRE(hosts.until([&] { return drained; }));
  EXPECT(hosts.senders.receiver == nullptr);
  EXPECT(hosts.on_b.received == std::vector<Bytes>{"query"});
  EXPECT(hosts.a.conserved());
}

TEST_CASE("udp: a source agent that stops carries datagrams until it closes its listeners") {
  UdpHosts hosts({.udp_reply_wait = hours(1)});
  hosts.on_b.echoes = true;
  hosts.senders.send(1, "before");
  REQUIRE(hosts.until([&] { return hosts.senders.replies[1].size() == 1; }));
  hosts.a.proxy->stop_serving(hosts.loop.now() + hours(1), hosts.loop.ref(), [] {});
  net::settle(hosts.loop);
  REQUIRE(hosts.senders.receiver != nullptr);
  hosts.senders.send(1, "old flow");
  hosts.senders.send(2, "new flow");
  auto& replies = hosts.senders.replies;
  REQUIRE(hosts.until([&] { return replies[1].size() == 2 && replies[2].size() == 1; }));
  EXPECT_EQ(hosts.on_b.clients.size(), 2);
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: a drain that is shorter than a tunnel's closing time still waits for replies") {
  UdpHosts hosts({.udp_reply_wait = hours(1)});
  hosts.on_b.echoes = true;
  hosts.senders.send(1, "query");
  REQUIRE(hosts.until([&] { return hosts.senders.replies[1].size() == 1; }));
  const MonoTime began = hosts.loop.now();
  bool drained = false;
  hosts.a.proxy->drain(began + seconds(1), hosts.loop.ref(), [&] { drained = true; });
  REQUIRE(hosts.until([&] { return drained; }));
  EXPECT_GE(hosts.loop.now() - began, milliseconds(500));
}

// The proxy that replaces another. Its snapshot follows with publish().
struct Successor {
  Successor(UdpHosts& hosts, Host& before)
      : host(hosts.loop, hosts.pool, hosts.authority, 44, {}, &senders,
             hosts.folder.file(before.next.node_name)),
        before_(before) {
    host.next = before.next;
    host.ids = before.ids;
    host.proxy->await_udp();
    host.publish();
  }
  void take_over() {
    before_.proxy->retire(host.loop.ref(), [](const auto&) {}, [this] { is_alone = true; });
    bool passed = false;
    before_.proxy->take_udp(host.loop.ref(), [&](HandedUdp udp) {
      host.proxy->adopt_udp(std::move(udp));
      passed = true;
    });
    REQUIRE(net::wait_for(host.loop, [&] { return passed; }));
  }

  Senders senders;
  Host host;
  bool is_alone = false;

 private:
  Host& before_;
};

TEST_CASE("udp: a flow keeps its port and its instance when an agent is replaced") {
  bool replaces_destination = false;
  bool is_local = false;
  SUBCASE("the source") {}
  SUBCASE("the destination") { replaces_destination = true; }
  SUBCASE("the agent of both") { is_local = true; }
  // A destination that stays must hold the replies until the new source has connected, however slow that is.
  UdpHosts hosts(kShortReplyWait,
                 replaces_destination ? kShortReplyWait : ProxyLimits{.udp_reply_wait = hours(1)});
  Host* replaced = replaces_destination ? &hosts.b : &hosts.a;
  Application* application = &hosts.on_b;
  if (is_local) {
    application = &hosts.on_a;
    hosts.offer({hosts.a.endpoint("logs-1")});
  }
  for (std::uint64_t socket = 0; socket < 20; ++socket) hosts.senders.send(socket, "subscribe");
  REQUIRE(hosts.until([&] { return application->clients.size() == 20; }));
  const std::set<net::Address> subscribers = application->clients;
  MeshEndpoint instance = (application == &hosts.on_a ? hosts.a : hosts.b).endpoint("logs-1");
  hosts.offer({instance, hosts.c.endpoint("logs-1")});

  Successor next(hosts, *replaced);
  if (replaced == &hosts.b) {
    instance.mesh = next.host.proxy->inbound_address().address();
    hosts.offer({instance, hosts.c.endpoint("logs-1")});
  }
  next.take_over();
  REQUIRE(hosts.until([&] { return next.is_alone; }));
  Senders& senders = replaced == &hosts.a ? next.senders : hosts.senders;
  for (const net::Address& subscriber : subscribers) application->socket->send(subscriber, "push");
  REQUIRE(hosts.until([&] { return senders.replies.size() == 20; }));
  for (std::uint64_t socket = 0; socket < 20; ++socket) senders.send(socket, "again");
  REQUIRE(hosts.until([&] { return application->received.size() == 40; }));
  EXPECT(application->clients == subscribers);
  EXPECT_EQ(hosts.dropped(), 0);
}

TEST_CASE("udp: replies wait for a new source agent whose helper is slow") {
  UdpHosts hosts(kShortReplyWait, {.udp_reply_wait = hours(1)});
  hosts.senders.send(1, "query");
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  Successor next(hosts, hosts.a);
  next.senders.is_ready = false;
  next.take_over();
  REQUIRE(hosts.until([&] { return next.is_alone; }));
  hosts.on_b.socket->send(*hosts.on_b.clients.begin(), "reply");
  const MonoTime later = hosts.loop.now() + milliseconds(100);
  REQUIRE(hosts.until([&] { return hosts.loop.now() >= later; }));
  next.senders.become_ready();
  REQUIRE(hosts.until([&] { return next.senders.replies[1] == std::vector<Bytes>{"reply"}; }));
}

TEST_CASE("udp: idle flows that resume at the limit do not replace one that awaits a reply") {
  UdpHosts hosts(kShortReplyWait, {.connections_max = 400});
  for (std::uint64_t socket = 0; socket < 100; ++socket) hosts.senders.send(socket, "idle");
  REQUIRE(hosts.until([&] { return hosts.on_b.clients.size() == 100; }));
  Successor next(hosts, hosts.a);
  next.senders.is_ready = false;
  next.take_over();
  REQUIRE(hosts.until([&] { return next.is_alone && hosts.b.metric("meshd_proxy_udp_flows") == 0; }));
  hosts.on_b.clients.clear();
  next.senders.become_ready();
  next.senders.send(100, "query");  // the others resume in the next turn
  REQUIRE(hosts.until([&] { return hosts.b.metric("meshd_proxy_udp_flows") == 100; }));
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  hosts.on_b.socket->send(*hosts.on_b.clients.begin(), "reply");
  REQUIRE(hosts.until([&] { return next.senders.replies[100] == std::vector<Bytes>{"reply"}; }));
}

TEST_CASE("udp: at the limit, the ports that were used last stay reserved, also after a restart") {
  UdpHosts hosts(kShortReplyWait, {.connections_max = 400});  // 100 flows and 25 more ports
  const auto open_flows = [&](Senders& senders, std::uint64_t first, std::uint64_t count) {
    hosts.on_b.clients.clear();
    for (std::uint64_t socket = first; socket < first + count; ++socket) senders.send(socket, "subscribe");
    REQUIRE(hosts.until([&] { return hosts.on_b.clients.size() == count; }));
  };
  open_flows(hosts.senders, 0, 90);
  const MonoTime later = hosts.loop.now() + milliseconds(2);
  REQUIRE(hosts.until([&] { return hosts.loop.now() >= later; }));
  open_flows(hosts.senders, 90, 10);
  const std::set<net::Address> recent = hosts.on_b.clients;
  Successor next(hosts, hosts.a);
  next.senders.is_ready = false;
  next.take_over();
  REQUIRE(hosts.until([&] { return next.is_alone && hosts.b.metric("meshd_proxy_udp_flows") == 0; }));
  next.senders.become_ready();
  REQUIRE(hosts.until([&] { return hosts.b.metric("meshd_proxy_udp_flows") == 100; }));
  open_flows(next.senders, 100, 100);
  for (const net::Address& port : recent) EXPECT(!net::bind_socket(port, {.type = SOCK_DGRAM}).ok());
}

TEST_CASE("udp: a slow reply arrives although an agent stops") {
  UdpHosts hosts({.udp_reply_wait = hours(1)});
  hosts.senders.send(1, "query");
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  Host* stopping = &hosts.a;
  SUBCASE("the source") {}
  SUBCASE("the destination") { stopping = &hosts.b; }
  stopping->proxy->drain(hosts.loop.now() + hours(1), hosts.loop.ref(), [] {});
  const MonoTime later = hosts.loop.now() + milliseconds(300);
  REQUIRE(hosts.until([&] { return hosts.loop.now() >= later; }));
  hosts.on_b.socket->send(*hosts.on_b.clients.begin(), "reply");
  REQUIRE(hosts.until([&] { return hosts.senders.replies[1] == std::vector<Bytes>{"reply"}; }));
}

TEST_CASE("udp: what an application sends to a denied caller is counted, and its port stays") {
  UdpHosts hosts;
  hosts.senders.send(1, "subscribe");
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  hosts.b.rules({}, IntentionAction::Deny);
  hosts.b.publish();
  hosts.on_b.socket->send(*hosts.on_b.clients.begin(), "secret");
  REQUIRE(hosts.until([&] {
    return hosts.b.metric("meshd_proxy_udp_dropped_total", {"source=\"web\"", "RESET_BY_SOURCE"}) == 1;
  }));
  hosts.b.allow_all();
  hosts.b.publish();
  hosts.senders.send(1, "again");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 2; }));
  EXPECT_EQ(hosts.on_b.clients.size(), 1);
  EXPECT(hosts.senders.replies.empty());
}

// Returns once the datagrams are in the client's socket, which a busy kernel may delay.
void push(UdpHosts& hosts, Application& application, const std::vector<Bytes>& datagrams) {
  const net::Address client = *application.clients.begin();
  for (const Bytes& datagram : datagrams) application.socket->send(client, datagram);
  application.received.clear();
  application.socket->send(application.socket->local(), "last");
  REQUIRE(hosts.until([&] { return !application.received.empty(); }));
  application.clients = {client};
}

TEST_CASE("udp: replies from the time of a denial are dropped, although the caller is allowed again") {
  UdpHosts hosts({.udp_reply_wait = hours(1)});
  Host* host = &hosts.b;
  Application* application = &hosts.on_b;
  SUBCASE("on another host") {}
  SUBCASE("on the same host") {
    host = &hosts.a;
    application = &hosts.on_a;
    hosts.offer({hosts.a.endpoint("logs-1")});
  }
  hosts.senders.send(1, "subscribe");
  REQUIRE(hosts.until([&] { return hosts.calls("succeeded") != 0; }));
  host->rules({}, IntentionAction::Deny);
  host->publish();
  REQUIRE(hosts.until([&] { return hosts.a.metric("meshd_proxy_open_connections") == 0; }));
  push(hosts, *application, std::vector<Bytes>(300, "secret"));  // more than one read discards
  host->allow_all();
  host->publish();
  push(hosts, *application, {"allowed"});
  host->allow_all();  // other changes of policy discard nothing
  host->publish();
  hosts.senders.send(1, "again");
  REQUIRE(hosts.until([&] { return !hosts.senders.replies[1].empty(); }));
  EXPECT(hosts.senders.replies[1] == std::vector<Bytes>{"allowed"});
  EXPECT_EQ(host->metric("meshd_proxy_udp_dropped_total", {"source=\"web\"", "RESET_BY_SOURCE"}), 300);
}

TEST_CASE("udp: replies from the time of a denial do not survive a restart") {
  UdpHosts hosts({.udp_reply_wait = hours(1)});
  hosts.senders.send(1, "subscribe");
  REQUIRE(hosts.until([&] { return !hosts.on_b.clients.empty(); }));
  hosts.b.rules({}, IntentionAction::Deny);
  hosts.b.publish();
  REQUIRE(hosts.until([&] { return hosts.a.metric("meshd_proxy_open_connections") == 0; }));
  push(hosts, hosts.on_b, {"secret"});

  hosts.b.allow_all();  // only the successor learns of this
  Successor next(hosts, hosts.b);
  MeshEndpoint instance = hosts.b.endpoint("logs-1");
  instance.mesh = next.host.proxy->inbound_address().address();
  hosts.offer({instance});
  next.take_over();
  push(hosts, hosts.on_b, {"allowed"});
  hosts.senders.send(1, "again");
  REQUIRE(hosts.until([&] { return !hosts.senders.replies[1].empty(); }));
  EXPECT(hosts.senders.replies[1] == std::vector<Bytes>{"allowed"});
  EXPECT_EQ(hosts.b.metric("meshd_proxy_udp_dropped_total", {"source=\"web\"", "RESET_BY_SOURCE"}), 1);
}

TEST_CASE("udp: a flow that has become another caller does not resume with the others of its tunnel") {
  UdpHosts hosts;
  const auto second_user_is = [&](const std::string& service) {
    hosts.a.next.processes =
        std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"web", 1000}, {service, 1001}});
  };
  second_user_is("web");
  hosts.a.publish();
  for (const std::uint32_t uid : {1000U, 1001U}) {
    hosts.senders.uid = uid;
    hosts.senders.send(uid, "subscribe");
  }
  REQUIRE(hosts.until([&] { return hosts.on_b.clients.size() == 2; }));
  REQUIRE_EQ(hosts.b.metric("meshd_proxy_accepted_total"), 1);

  second_user_is("other");
  hosts.a.ids.services["other"] = hosts.authority.service("other", hosts.a.node_id);
  Successor next(hosts, hosts.a);
  next.take_over();
  REQUIRE(hosts.until([&] { return next.is_alone; }));
  for (const net::Address& client : hosts.on_b.clients) hosts.on_b.socket->send(client, "for web");
  REQUIRE(hosts.until([&] {
    const double dropped = hosts.b.metric("meshd_proxy_udp_dropped_total", {"source=\"web\""});
    return static_cast<double>(next.senders.replies.size()) + dropped == 2;
  }));
  EXPECT(next.senders.replies.contains(1000));
  EXPECT(!next.senders.replies.contains(1001));
}

TEST_CASE("udp: only a flow that addresses an unproven instance reaches it") {
  UdpHosts hosts;
  Host* host = &hosts.b;
  Application* rebooted = &hosts.on_b;
  SUBCASE("on another host") {}
  SUBCASE("on the same host") {
    host = &hosts.a;
    rebooted = &hosts.on_a;
  }
  LocalInstances instances = *host->next.instances;
  instances.at("logs-1").unproven = true;
  host->next.instances = std::make_shared<const LocalInstances>(instances);
  host->publish();
  MeshEndpoint stale = host->endpoint("logs-1");
  stale.checked = true;
  const net::Address registered{net::IpAddress::v4(0x0a000003), 514};
  hosts.offer({stale}, {{registered, hash_of(stale), "udp/514", 0}});
  hosts.senders.send(0, "pinned", direct_capture_address(kLogs.ip, registered));
  REQUIRE(hosts.until([&] { return !rebooted->received.empty(); }));

  hosts.senders.send(1, "balanced");
  REQUIRE(hosts.until([&] { return hosts.dropped("INSTANCE_UNKNOWN") == 1; }));
  hosts.offer({stale, hosts.c.endpoint("logs-1")});
  for (std::uint64_t socket = 1; socket <= 20; ++socket) hosts.senders.send(socket, "balanced");
  REQUIRE(hosts.until([&] { return hosts.on_c.received.size() == 20; }));
  EXPECT(rebooted->received == std::vector<Bytes>{"pinned"});
}

TEST_CASE("udp: another caller cannot resume a flow by its name") {
  UdpHosts hosts;
  hosts.senders.send(1, "web");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 1; }));
  hosts.a.next.processes = std::make_shared<const ProcessRules>(std::vector<ProcessRule>{{"other", 1000}});
  hosts.a.ids.services["other"] = hosts.authority.service("other", hosts.a.node_id);
  hosts.a.publish();
  hosts.senders.send(1, "other");
  REQUIRE(hosts.until([&] { return hosts.on_b.received.size() == 2; }));
  EXPECT_EQ(hosts.on_b.clients.size(), 2);
}

TEST_CASE("udp: the pacer waits for a slow application, but not forever") {
  UdpPacer pacer;
  net::SocketFacts receiver{.receive_queue = 212'000, .receive_buffer = 212'992};
  MonoTime now = MonoTime{} + hours(1);
  for (const MonoTime end = now + kUdpBacklogTimeMax; now < end; now += milliseconds(10)) {
    REQUIRE(!pacer.measure_and_take(100, receiver, now));
    REQUIRE(!pacer.is_overloaded(true));
  }
  EXPECT(!pacer.measure_and_take(100, receiver, now));
  EXPECT(pacer.is_overloaded(false));
  receiver.receive_queue = 0;
  EXPECT(pacer.measure_and_take(65'507, receiver, now));
  receiver.receive_queue = 212'000;
  EXPECT(!pacer.measure_and_take(100, receiver, now));
  EXPECT(pacer.is_overloaded(true));
  EXPECT(!pacer.is_overloaded(false));  // it has made progress
}

}  // namespace mesh::proxy::udp_test
