// The ports of UDP flows, with real sockets and a time that the test sets.
#include "agent/proxy/udp/ports.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include <set>

#include "agent/proxy/udp/flow_table.h"
#include "base/os/file.h"
#include "net/socket/sockets.h"
#include "tests/test.h"

namespace mesh::proxy::udp_ports_test {

bool has_datagram(int socket) {
  pollfd state{.fd = socket, .events = POLLIN, .revents = 0};
  return ::poll(&state, 1, 10'000) == 1;
}

struct Site {
  Site() { start(); }
  // A new process. The sockets of the previous one close.
  void start() { ports = std::make_unique<UdpPorts>(options); }
  UdpPorts::Lease open(std::uint64_t name, const std::string& source = "web") {
    auto lease = ports->open({{}, target, {1, name}, source, "logs"}, std::nullopt);
    REQUIRE(lease.ok());
    return std::move(*lease);
  }
  net::Address parked(std::uint64_t name, const std::string& source = "web", bool is_evicted = false) {
    const UdpPorts::Lease lease = open(name, source);
    ports->park(lease, {now, is_evicted}, now);
    return lease.record().local;
  }
  // A busy kernel may deliver later, so this waits for a second datagram, which follows the first.
  void push(const net::Address& to) const {
    for (const net::SocketName& name : {net::to_socket_name(to), net::to_socket_name(target)})
      REQUIRE(::sendto(application.get(), "push", 4, 0, name.get(), name.size) == 4);
    REQUIRE(has_datagram(application.get()));
    REQUIRE(::recv(application.get(), nullptr, 0, 0) == 0);
  }
  std::uint64_t sweep_after(Duration time) {
    now += time;
    std::uint64_t count = 0;
    for (const UdpPorts::Discarded& late : ports->sweep(now)) count += late.count;
    return count;
  }

  TempDir folder = TempDir::make().value();
  UniqueFd application =
      net::bind_socket(net::Address{net::IpAddress::loopback(), 0}, {.type = SOCK_DGRAM}).value();
  net::Address target = net::local_endpoint(application.get()).address();
  UdpPorts::Options options{
      .file = folder.file("udp-ports"), .sockets_max = 1000, .spare_max = 4, .reply_wait = seconds(5)};
  std::unique_ptr<UdpPorts> ports;
  MonoTime now{hours(1)};
};

bool is_bound(const net::Address& address) { return !net::bind_socket(address, {.type = SOCK_DGRAM}).ok(); }

TEST_CASE("udp ports: a port stays until its application has been silent for the idle time") {
  Site site;
  const net::Address port = site.parked(7);
  for (int n = 0; n < 5; ++n) {
    site.push(port);
    EXPECT_EQ(site.sweep_after(kUdpIdleTimeout - seconds(1)), 1U);
  }
  EXPECT_EQ(site.sweep_after(kUdpIdleTimeout - seconds(1)), 0U);
  EXPECT(is_bound(port));
  EXPECT_EQ(site.sweep_after(seconds(1)), 0U);
  EXPECT(!site.ports->has_parked());
  EXPECT(!site.ports->resume({1, 7}));
  site.start();
  site.ports->restore({}, site.now);
  EXPECT(!site.ports->has_parked());
}

TEST_CASE("udp ports: only its own flow resumes a port, and finds the replies") {
  Site site;
  const net::Address port = site.parked(7);
  (void)site.parked(0);
  site.push(port);
  EXPECT_EQ(site.sweep_after(seconds(4)), 0U);
  for (const UdpFlowKey other : {UdpFlowKey{2, 7}, UdpFlowKey{1, 8}, UdpFlowKey{1, 0}})
    EXPECT(!site.ports->resume(other));
  const auto lease = site.ports->resume({1, 7});
  REQUIRE(lease);
  EXPECT_EQ(site.sweep_after(hours(1)), 0U);
  EXPECT(has_datagram(lease->socket()));
}

TEST_CASE("udp ports: of two tunnels, the one that used the flow last gets the replies") {
  Site site;
  const UdpPorts::Lease older = site.open(7);
  EXPECT(older.gets_replies());
  const auto newer = site.ports->resume({1, 7});
  REQUIRE(newer);
  EXPECT(newer->gets_replies());
  EXPECT(!older.gets_replies());
  older.take_replies();
  EXPECT(!newer->gets_replies());
  site.ports->park(older, {site.now}, site.now);
  EXPECT(newer->gets_replies());
}

TEST_CASE("udp ports: the next process has the ports of the previous one") {
  Site site;
  const net::Address port = site.open(7).record().local;
  std::vector<UniqueFd> sockets;
  SUBCASE("after a crash") {}
  SUBCASE("after a handover") {
    sockets = site.ports->hand_over();
    EXPECT(site.ports->hand_over().empty());
  }
  site.start();
  site.ports->restore(std::move(sockets), site.now);
  site.push(port);
  site.now += seconds(5);
  const auto late = site.ports->sweep(site.now);
  REQUIRE_EQ(late.size(), 1U);
  EXPECT_EQ(late[0].source + " " + late[0].service, "web logs");
  const auto lease = site.ports->resume({1, 7});
  REQUIRE(lease);
  EXPECT(lease->record().local == port);
}

TEST_CASE("udp ports: no new flow gets a port of an older release, which is bound once it is free") {
  Site site;
  std::vector<UdpPortRecord> records;
  std::set<std::uint16_t> reserved;
  {
    UdpPorts older({});
    for (int n = 0; n < 400; ++n) {
      records.push_back(older.open({.target = site.target}, std::nullopt).value().record());
      reserved.insert(records.back().local.port);
    }
    site.ports->reserve(records, site.now);
    (void)site.sweep_after(seconds(1));
  }
  for (std::uint64_t name = 1; name <= 400; ++name)  // about six would get one by chance
    EXPECT(!reserved.contains(site.open(name).record().local.port));
  (void)site.sweep_after(seconds(5));
  site.push(records.front().local);
  EXPECT_EQ(site.sweep_after(seconds(1)), 1U);
}

TEST_CASE("udp ports: a caller that replaces its flows frees only its own ports") {
  Site site;
  (void)site.parked(1, "quiet");
  for (std::uint64_t name = 2; name < 50; ++name) (void)site.parked(name, "busy", true);
  EXPECT(!site.ports->resume({1, 46}));
  EXPECT(site.ports->resume({1, 47}));
  EXPECT(site.ports->resume({1, 1}));
}

TEST_CASE("udp ports: at the limit, the port that has been silent longest closes") {
  Site site;
  std::vector<UdpPorts::Lease> leases;
  for (std::uint64_t name = 0; name < 4; ++name) leases.push_back(site.open(name + 1));
  // A tunnel that ends parks its ports in any order.
  for (std::size_t n = 0; n < leases.size(); ++n)
    site.ports->park(leases[n], {site.now - seconds(static_cast<int>(n) + 1)}, site.now);
  std::uint64_t stalest = 4;
  SUBCASE("whenever it was parked") {}
  SUBCASE("although it has resumed without a datagram") {
    site.ports->park(site.ports->resume({1, 4}).value(), {}, site.now);
  }
  SUBCASE("a late datagram ends the silence") {
    site.push(leases.back().record().local);
    EXPECT_EQ(site.sweep_after(seconds(5)), 1U);
    stalest = 3;
  }
  (void)site.parked(5, "web", true);
  for (std::uint64_t name = 1; name <= 5; ++name)
    EXPECT_EQ(site.ports->resume({1, name}).has_value(), name != stalest);
}

TEST_CASE("udp ports: a corrupt or shared file is ignored") {
  Site site;
  SUBCASE("corrupt") {
    REQUIRE(write_file_atomic(site.options.file, Bytes(1000, '6')).ok());
    REQUIRE(::chmod(site.options.file.c_str(), 0600) == 0);
  }
  SUBCASE("shared") {
    (void)site.open(7);
    REQUIRE(::chmod(site.options.file.c_str(), 0660) == 0);
  }
  site.start();
  site.ports->restore({}, site.now);
  EXPECT(!site.ports->has_parked());
  (void)site.open(8);
}

TEST_CASE("udp ports: a record with addresses of two families is skipped") {
  const TempDir dir = TempDir::make().value();
  Bytes slot(128, '\0');
  slot[0] = '6';
  Bytes mapped = slot;
  mapped[11] = mapped[12] = '\xff';  // the socket's address
  REQUIRE(write_file_atomic(dir.file("ports"), slot + mapped + slot, {.mode = 0600}).ok());
  const auto records = UdpPortFile(dir.file("ports")).read();
  REQUIRE(records.size() == 1);
  EXPECT_EQ(records.front().local.port, 2);
}

}  // namespace mesh::proxy::udp_ports_test
