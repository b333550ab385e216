// Opens a byte stream to a host of a peer cluster. The caller then runs end-to-end TLS over it.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/function.h"
#include "base/result.h"
#include "federation/tunnel_header.h"
#include "net/socket/tcp.h"

namespace mesh::model {
class Catalog;
struct Peering;
}  // namespace mesh::model

namespace mesh::federation {

enum class TunnelKind : std::uint8_t {
  Data,      // to the mesh port of a node
  Control,   // to any live server
  Diagnose,  // no tunnel: status() reports why a data tunnel to the node has just failed
};

// How this cluster's hosts reach one peer.
struct TunnelRoute {
  std::string peer{};  // the alias, for error messages
  std::string peering_id{};
  Bytes key{};
  std::vector<net::Address> gateways{};
  std::size_t linked = 0;          // the first `linked` gateways are live and report a link
  std::uint64_t incarnations = 0;  // their sum over all gateways, so that a restart changes the route

  friend bool operator==(const TunnelRoute&, const TunnelRoute&) = default;
};

[[nodiscard]] TunnelRoute route_to(const model::Catalog& catalog, const model::Peering& peering);

// Tries the gateways in turn, and starts the next attempt early if one is slow. `on_done` runs once, never
// inside the constructor, and may destroy the dial. Errors are Unavailable or Timeout.
//
// Success means that a local gateway has a link. If the far gateway rejects or cannot reach the node, the
// stream is reset one round trip later. Its remote() is the gateway, so set TlsClientOptions::host.
class TunnelDial {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<net::Stream>>)>;

  // A joining server has no link yet, and connects to the gateways that its token names.
  struct Establish {
    std::vector<std::string> gateways{};  // HOST:PORT
    std::string peering_id{};             // Peering::id in the cluster that issued the token
  };

  // `node_id` is empty for a control tunnel. The route is not retained.
  TunnelDial(net::Loop& loop, const TunnelRoute& route, TunnelKind kind, std::string_view node_id,
             MonoTime deadline, OnDone on_done);
  // Fails with Unauthenticated if the gateways know no unexpired token for the peering.
  TunnelDial(net::Loop& loop, const Establish& target, MonoTime deadline, OnDone on_done);
  ~TunnelDial();
  TunnelDial(const TunnelDial&) = delete;
  TunnelDial& operator=(const TunnelDial&) = delete;

  // No value if none of the gateways that should carry the tunnel has responded.
  [[nodiscard]] std::optional<TunnelStatus> status() const;

 private:
  std::unique_ptr<class GatewayDial> dial_;
};

}  // namespace mesh::federation
