// Tests the network between this host and some peers. It uses ordinary gossip messages, so peers of any
// release respond. Blocks for at most kReachabilityTimeout; any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/time.h"
#include "base/uuid.h"
#include "net/address.h"

namespace mesh::gossip {
class Seal;
}

namespace mesh::agent::doctor {

inline constexpr Duration kReachabilityTimeout = milliseconds(2500);  // long enough to resend a lost SYN

// Closed: the connection was accepted, and then closed without a response.
enum class Reachability : std::uint8_t { NotTested, Reachable, Rejected, NoResponse, Closed };

struct PeerReachability {
  Uuid id{};
  std::string name{};
  net::Address gossip{};
  std::uint16_t mesh_port = 0;     // 0: not tested
  std::uint16_t rpc_port = 0;      // 0: not tested
  std::uint16_t gateway_port = 0;  // 0: not tested

  Reachability mesh = Reachability::NotTested;
  Reachability rpc = Reachability::NotTested;
  Reachability gateway = Reachability::NotTested;
  Reachability gossip_tcp = Reachability::NotTested;
  Reachability large_packets = Reachability::NotTested;
  Reachability udp_outbound = Reachability::NotTested;
  Reachability udp_inbound = Reachability::NotTested;  // the peer pings this host on request
};

struct ReachabilityTest {
  std::shared_ptr<const gossip::Seal> seal{};
  Uuid own_id{};
  net::Address own_address{};  // as advertised for gossip
  net::IpAddress bind{};
  std::vector<PeerReachability> peers{};
  std::string shortage{};  // a result: why this process could not open all sockets; empty if it could
};

// Fills in the results of test.peers.
void test_reachability(ReachabilityTest& test);

// The network interface that has this address; empty if there is none.
[[nodiscard]] std::string interface_with(const net::IpAddress& ip);

}  // namespace mesh::agent::doctor
