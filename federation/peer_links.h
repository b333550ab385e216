// The links and tunnels between this gateway and one trusted peer.
#pragma once

#include <list>

#include "federation/link.h"
#include "federation/mesh_gateway.h"
#include "federation/tunnel_set.h"
#include "model/catalog/catalog.h"
#include "model/peering/exports.h"

namespace mesh::federation {

inline constexpr std::size_t kPeerLinksMax = 512;
inline constexpr std::size_t kPeerControlTunnelsMax = 128;
inline constexpr std::size_t kPeerControlBufferBytesMax = 32 * 1024 * 1024;
inline constexpr Duration kLinkSuspectAfter = milliseconds(1500);
inline constexpr Duration kLinkLanesTime = minutes(10);
inline constexpr Duration kLinkLanesWait = seconds(1);  // of new tunnels, when lanes are added

// What all peers of a gateway share.
struct GatewayContext {
  net::Loop& loop;
  net::HandshakePool& pool;
  MetricRegistry& metrics;
  MeshGatewayOptions options;
  model::Catalog catalog{};
  std::shared_ptr<const net::TlsIdentity> identity{};
  net::Endpoint local{};
  std::function<void()> on_links_changed{};

  // Only a complete catalog shows which nodes a peer may reach.
  [[nodiscard]] bool is_ready() const { return identity != nullptr && !catalog.is_partial(); }
  // How to pass a peer's connection to a local server.
  [[nodiscard]] GatewayDial::Target servers(const model::Peering& peering, HeaderKind kind) const;
};

class PeerLinks final : Link::Owner {
 public:
  PeerLinks(const GatewayContext& context, const std::string& alias, Rng rng);
  ~PeerLinks() override;

  void update(const model::Peering& peering, const PeerTrustPtr& trust);
  void accept_link(HeaderKind kind, std::unique_ptr<net::TlsStream> stream);
  // Responds to an authenticated local host. `node_id` is empty for a control tunnel.
  void open_tunnel(std::unique_ptr<net::Stream> socket, std::string node_id);
  // Why a data tunnel to this node has just failed, or Ok if this gateway knows no cause.
  [[nodiscard]] TunnelStatus diagnose(std::string_view node_id);
  void retire();

  [[nodiscard]] const LinkCredentials& credentials() const { return credentials_; }
  [[nodiscard]] bool is_linked() const { return linked_; }
  [[nodiscard]] std::size_t data_tunnels() const { return data_.size(); }
  // A draining link stays open until the peer has received everything.
  [[nodiscard]] bool is_idle() const { return links_.empty() && data_.size() == 0; }

 private:
  struct Request {
    std::unique_ptr<net::Stream> socket;
    std::string node_id;
  };

  void on_link_up(Link& link) override;
  void on_link_silent(Link& link) override;
  void on_link_down(Link& link) override;
  void on_link_closed(Link& link, const Status& why) override;
  void on_tunnel(Link& link, std::unique_ptr<net::Http2Stream> stream, std::string_view authority) override;
  [[nodiscard]] std::shared_ptr<FairBudget> window_budget(const Link& link) const override;

  Link& add_link();
  [[nodiscard]] bool make_room_for_link();
  void each_link(const std::function<void(Link&)>& visit);
  [[nodiscard]] Link* best_link(bool data);
  [[nodiscard]] bool is_full(bool data) const;
  [[nodiscard]] TunnelSet::Admit admit_outbound(std::string node_id) const;
  [[nodiscard]] TunnelSet::Admit admit_inbound(std::string node_id) const;
  void update_exports(const model::Peering& peering);
  void drain_unwanted();
  void update_lanes();
  void maintain();
  void set_linked(bool linked);

  const GatewayContext& context_;
  std::string alias_;
  PeerLinkMetrics metrics_;
  LinkCredentials credentials_;
  model::ExportPolicy exports_;
  LinkSchedule schedule_;
  std::list<Link> links_;
  TunnelSet data_;
  TunnelSet control_;
  std::vector<Request> waiting_;
  MonoTime wait_until_;  // a link is expected by then
  MonoTime lanes_until_{};
  MonoTime lanes_due_{};  // the extra links are expected by then
  MonoTime next_sweep_{};
  MonoTime next_warning_{};
  // Servers store it in the catalog, so it changes once a minute, or when an unreachable peer responds.
  std::string dial_error_;
  bool peer_responded_ = false;  // in the dial of dial_error_
  bool linked_ = false;
  bool retired_ = false;
  net::Timer timer_;
};

}  // namespace mesh::federation
