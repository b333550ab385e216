// The data or control tunnels of one peer. A tunnel relays between a local socket and a stream of a link.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <memory>

#include "federation/gateway_dial.h"
#include "federation/gateway_metrics.h"
#include "net/http2/session.h"
#include "net/socket/tcp_limits.h"

namespace mesh::federation {

inline constexpr Duration kTunnelConnectTimeout =
    seconds(5);  // to a server; or until a node counts as unreachable
inline constexpr Duration kTunnelResetTimeout = seconds(60);  // to deliver the data that precedes a reset
inline constexpr std::size_t kTunnelRejectionsMax = 256;
inline constexpr Duration kTunnelRejectionLife = seconds(3);

class TunnelSet {
 public:
  // Receives the server name of a data tunnel's ClientHello. Returns the timeouts for the local socket, or
  // nothing to deny the tunnel.
  using Admit = std::function<std::optional<net::TcpLimits>(std::string_view server_name)>;

  // Windows shrink to stay within half of `buffer_bytes_max`. Above it, the tunnel that buffers most is
  // reset.
  TunnelSet(net::Loop& loop, const PeerLinkMetrics& metrics, std::size_t buffer_bytes_max);
  ~TunnelSet();  // resets all tunnels

  void open(std::unique_ptr<net::Stream> socket, net::Http2Session& link, std::string_view authority,
            Admit admit = nullptr);
  void accept_to_node(std::unique_ptr<net::Http2Stream> stream, std::string node_id, const net::Address& to,
                      Admit admit);
  void accept_to_server(std::unique_ptr<net::Http2Stream> stream, GatewayDial::Target servers);

  // Resets the accepted tunnels whose node ID matches.
  void reset_to_nodes(const std::function<bool(const std::string&)>& matches);
  // Finds failures of sockets that are not being read.
  void reset_broken();

  // Why the peer's gateway recently rejected a tunnel to this node, or Ok.
  [[nodiscard]] TunnelStatus recent_rejection(std::string_view node_id) const;

  [[nodiscard]] std::size_t size() const { return tunnels_.size(); }
  [[nodiscard]] std::size_t buffered_bytes() const { return buffered_bytes_; }
  [[nodiscard]] const std::shared_ptr<FairBudget>& window_budget() const { return windows_; }

 private:
  class Tunnel;
  using Tunnels = std::list<std::unique_ptr<Tunnel>>;
  struct Rejection {
    std::string node_id;
    TunnelStatus cause;
    MonoTime at;
  };

  Tunnel& add();
  void record_rejection(std::string node_id, std::string_view http_status);
  void enforce_buffer_limit();

  net::Loop& loop_;
  const PeerLinkMetrics& metrics_;
  std::size_t buffer_bytes_max_;
  std::size_t buffered_bytes_ = 0;
  std::shared_ptr<FairBudget> windows_;
  std::deque<Rejection> rejections_;  // newest first
  Tunnels tunnels_;
};

// Responds to a CONNECT request with an error status.
void reject_tunnel(net::Http2Stream& stream, std::string_view status);

}  // namespace mesh::federation
