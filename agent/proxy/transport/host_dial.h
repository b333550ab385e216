// HostDial: a TLS connection to another host's agent, as who calls one of its services: connect, handshake, its certificate checked.
// Worker loop only. on_done is called once, never from inside the constructor, and may hand the object to destroy_later().
// Destroying cancels.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <variant>

#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/transport/peer.h"
#include "base/function.h"
#include "model/reason_code.h"
#include "net/loop/timer.h"
#include "net/socket/tcp.h"
#include "net/tls/handshake.h"

namespace mesh::federation {
class TunnelDial;
}

namespace mesh::proxy {

struct DialFailure {
  model::ReasonCode reason = model::ReasonCode::Internal;
  std::string text;
  std::string rule;
  bool in_handshake = false;
  bool overloaded_here = false;  // our own handshakes are what is short: no other instance would do better
  bool maybe_delivered = false;  // the instance may have got bytes of the program: no other one may get them too
};

// Why a handshake failed, by the code of its error.
[[nodiscard]] model::ReasonCode handshake_reason(const Error& error);

struct HostTarget {
  net::Address host;
  ServiceName service;
  std::string trust_domain;  // of this cluster
  std::string datacenter;
  std::shared_ptr<const net::TlsIdentity> identity;  // the caller's
  std::shared_ptr<const net::TrustBundle> trust;
  net::Grace grace{};
  std::shared_ptr<const RevokedCertificates> revoked{};
  std::string alpn;       // of net/tls: what is spoken behind the handshake; empty for a Connect.Native application
  MonoTime deadline;      // of all of it, the wait of the handshake for its turn included
  std::string party;      // whose handshakes may hold this one up
  Duration attempt_time;  // for the host to answer: connect; handshake, once it has begun
  bool tls13_only = false;
  bool offer_pooling = false;  // offers mesh-tcp/2 in addition to alpn
  std::shared_ptr<const RemoteSite> site{};  // null: this cluster, or a site that is no longer trusted
  std::string node_id{};                     // identifies the host within `site`
  std::string host_name{};                   // for error messages; set with `site`
  Duration connect_timeout{};                // shortens attempt_time for the TCP connection or tunnel, unless zero
};

// To the agent at this address, as this source (model/policy/authorize.h) that calls the service; alpn and times are for who asks.
[[nodiscard]] HostTarget target_for(const ProxySnapshot& snapshot, const CallerName& source, const ServiceName& service, const net::Address& host,
                                    std::string_view node_id);

struct SecuredHost {
  std::unique_ptr<net::TlsStream> stream;
  Peer peer;
  std::optional<MonoTime> reusable_until{};  // set if the host chose mesh-tcp/2
};

class HostDial {
 public:
  using OnDone = UniqueFunction<void(std::variant<SecuredHost, DialFailure>)>;

  // REQUIRES that `target` outlives the dial.
  HostDial(net::Loop& loop, net::HandshakePool& pool, const HostTarget& target, OnDone on_done);
  ~HostDial();
  HostDial(const HostDial&) = delete;
  HostDial& operator=(const HostDial&) = delete;

  // Only for a host in another site: the gateway or host that accepted the connection, if any did.
  [[nodiscard]] const std::string& dialed_address() const { return dialed_address_; }
  [[nodiscard]] bool gateway_responded() const { return gateway_responded_; }

 private:
  void connected(Result<std::unique_ptr<net::Stream>> result);
  void shake_hands(std::unique_ptr<net::Stream> stream);
  void secured(Result<std::unique_ptr<net::TlsStream>> result);
  void finish(std::variant<SecuredHost, DialFailure> result);

  net::HandshakePool& pool_;
  const HostTarget& target_;
  OnDone on_done_;
  std::string dialed_address_;  // of the gateway or host, if the target is in another site
  bool gateway_responded_ = false;
  std::unique_ptr<net::StreamConnect> connect_;
  std::unique_ptr<federation::TunnelDial> tunnel_;
  std::unique_ptr<net::Timer> failure_timer_;
  std::unique_ptr<net::TlsHandshake> handshake_;
};

// When an attempt that begins now is over.
[[nodiscard]] MonoTime attempt_deadline(const HostTarget& target, MonoTime now);

}  // namespace mesh::proxy
