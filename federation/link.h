// One mutual TLS and HTTP/2 connection between the gateways of two clusters.
#pragma once

#include "federation/gateway_dial.h"
#include "federation/gateway_metrics.h"
#include "federation/link_schedule.h"
#include "federation/peer_trust.h"
#include "net/http2/session.h"
#include "net/tls/handshake.h"

namespace mesh::federation {

inline constexpr Duration kLinkSetupTimeout = seconds(5);  // for the header, and again for the handshake
inline constexpr Duration kLinkPingInterval = seconds(1);
// A link counts as silent before its peering becomes FAILING, which takes at least 8 s. It keeps its tunnels
// until `silence_timeout`.
inline constexpr Duration kLinkPingTimeout = seconds(7);
inline constexpr Duration kLongPathRoundTrip = milliseconds(5);
inline constexpr std::uint32_t kLinkStreamsMax = 4096;
inline constexpr std::uint32_t kTunnelWindowBytes = 256 * 1024;  // at first

struct LinkCredentials {
  std::string cluster_id{};  // ours
  std::shared_ptr<const net::TlsIdentity> identity{};
  PeerTrustPtr trust{};
};

[[nodiscard]] net::TlsServerOptions link_server_options(const LinkCredentials& credentials);

class Link final : net::Http2SessionObserver {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void on_link_up(Link& link) = 0;
    // The link is still up, but the peer has missed a ping.
    virtual void on_link_silent(Link& link) = 0;
    // Once, when the link stops taking new tunnels or fails to come up.
    virtual void on_link_down(Link& link) = 0;
    // Follows on_link_down(). The owner destroys the link.
    virtual void on_link_closed(Link& link, const Status& why) = 0;
    virtual void on_tunnel(Link& link, std::unique_ptr<net::Http2Stream> stream,
                           std::string_view authority) = 0;
    [[nodiscard]] virtual std::shared_ptr<FairBudget> window_budget(const Link& link) const = 0;
  };

  // The owner keeps `credentials` current. The link must be started with dial() or accept().
  Link(Owner& owner, const LinkCredentials& credentials, const PeerLinkMetrics& metrics)
      : owner_(owner), credentials_(credentials), metrics_(metrics) {}

  void dial(net::Loop& loop, net::HandshakePool& pool, const LinkSlot& to);
  void accept(HeaderKind kind, std::unique_ptr<net::TlsStream> stream);

  // Each of these may call on_link_closed() before it returns, as may accept().
  void drain();
  void close(const Error& why);
  void recheck_trust();
  // Frees the slot for another dial. False if it was free already.
  [[nodiscard]] bool vacate_slot() { return !std::exchange(vacated_, true); }

  [[nodiscard]] const LinkSlot& slot() const { return slot_; }
  [[nodiscard]] bool is_dialed() const { return !slot_.address.empty(); }
  [[nodiscard]] bool is_outbound() const { return is_dialed() != slot_.reverse; }  // we open the streams
  [[nodiscard]] bool is_up() const { return was_up_ && !down_ && session_->accepting(); }
  [[nodiscard]] bool is_responsive() const { return is_up() && !silent_; }
  [[nodiscard]] bool is_long() const { return long_; }
  [[nodiscard]] bool was_up() const { return was_up_; }
  [[nodiscard]] bool is_down() const { return down_; }
  [[nodiscard]] net::Http2Session& session() const { return *session_; }  // REQUIRES was_up()

 private:
  void start_handshake(net::HandshakePool& pool, std::unique_ptr<net::Stream> stream);
  void start_session(std::unique_ptr<net::TlsStream> stream);
  void mark_down();

  void on_request(std::unique_ptr<net::Http2Stream> stream, net::Http2Headers headers, bool ended) override;
  void on_settings() override;
  void on_silence(bool silent) override;
  void on_going_away() override { mark_down(); }
  void on_closed(const Status& why) override;

  Owner& owner_;
  const LinkCredentials& credentials_;
  const PeerLinkMetrics& metrics_;
  LinkSlot slot_;
  std::unique_ptr<GatewayDial> dial_;
  std::unique_ptr<net::TlsHandshake> handshake_;
  std::unique_ptr<net::Http2Session> session_;
  net::CertificateInfo leaf_;
  Bytes root_key_hash_;
  bool was_up_ = false;
  bool down_ = false;
  bool long_ = false;
  bool silent_ = false;
  bool vacated_ = false;
};

}  // namespace mesh::federation
