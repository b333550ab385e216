// A mesh gateway: keeps links to the gateways of peer clusters, and relays tunnels over them. It belongs to
// one loop.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "federation/inbound_control.h"
#include "net/address.h"

namespace mesh {
class MetricRegistry;
namespace model {
class Catalog;
}
namespace net {
class HandshakePool;
class Loop;
class TlsIdentity;
}  // namespace net
}  // namespace mesh

namespace mesh::federation {

inline constexpr std::size_t kPeerTunnelsMax = 16'384;
inline constexpr std::size_t kPeerBufferBytesMax = 256 * 1024 * 1024;
inline constexpr Duration kLinkWait = seconds(3);
inline constexpr int kEstablishPerSecond = 10;       // for each peering
inline constexpr int kControlTunnelsPerSecond = 20;  // from one peer to one server
inline constexpr std::size_t kEstablishRelaysMax = 32;

struct MeshGatewayOptions {
  std::string cluster_id{};
  std::string node_id{};
  std::uint64_t seed = 0;
  std::size_t tunnels_max = kPeerTunnelsMax;  // divided equally among the peers
  std::size_t peer_buffer_bytes_max = kPeerBufferBytesMax;
  // After a start or the loss of a responsive link, new tunnels wait this long for a link.
  Duration link_wait = kLinkWait;
  InboundControlHandler on_control{};  // set only on a server
  // Reports the sorted aliases of the linked peers, after the first update and whenever they change.
  std::function<void(std::vector<std::string>)> on_linked{};
};

class MeshGateway {
 public:
  MeshGateway(net::Loop& loop, net::HandshakePool& pool, MetricRegistry& metrics, MeshGatewayOptions options);
  ~MeshGateway();  // resets all tunnels

  // Returns the bound address.
  [[nodiscard]] Result<net::Endpoint> listen(const net::Endpoint& where);
  // `identity` is the node's certificate; null keeps the previous one.
  void update(const model::Catalog& catalog, std::shared_ptr<const net::TlsIdentity> identity);
  // Closes the port and tells peers to use other links. Open data tunnels continue and still follow update().
  // `on_progress` repeatedly gets their number, and finally nullopt.
  using OnDrainProgress = std::function<void(std::optional<std::size_t>)>;
  void retire(OnDrainProgress on_progress);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace mesh::federation
