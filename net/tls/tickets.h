// What makes a second handshake with the same peer cost no signature: session tickets (RFC 8446 and 5077). For session.cc.
//
// A ticket is the server's side of a session, sealed: the client brings it back, the server keeps nothing. The client's side
// is kept here, sealed as well. All of it belongs to the certificate that our side showed (TlsIdentity), and ends with it.
//
// Thread: any.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/monitor.h"
#include "base/time.h"
#include "net/crypto/crypto.h"
#include "net/tls/certificate.h"

namespace mesh::net {

inline constexpr Duration kTicketKeyTime = hours(1);  // then another key; what the old one sealed is gone
inline constexpr std::size_t kKeptSessionsMax = 256;  // of a client's certificate, 2 KB each; then some other one goes

// mbedTLS does not save the peer's certificate in a TLS 1.3 session, so fields 5 to 12 hold its CertificateInfo.
#define MESH_TLS_TICKET_FIELDS(F)                                                                           \
  F(1, std::string, session, "Session", "mbedTLS's: the secret and a client's ticket", kBytes)              \
  F(2, std::string, root_key_hash, "RootKeyHash", "of the root that the peer's chain leads to", kBytes)     \
  F(3, WallTime, not_after, "NotAfter", "the first end of a certificate: the peer's, those above it, ours") \
  F(4, std::uint32_t, version, "Version", "a TlsVersion")                                                   \
  F(5, std::vector<std::string>, uris, "Uris", "")                                                          \
  F(6, std::vector<std::string>, dns_names, "DnsNames", "")                                                 \
  F(7, std::string, serial, "Serial", "")                                                                   \
  F(8, WallTime, peer_not_before, "PeerNotBefore", "")                                                      \
  F(9, WallTime, peer_not_after, "PeerNotAfter", "")                                                        \
  F(10, std::string, key_hash, "KeyHash", "", kBytes)                                                       \
  F(11, std::string, subject, "Subject", "")                                                                \
  F(12, std::string, issuer, "Issuer", "")
struct TlsTicket {
  MESH_MESSAGE(TlsTicket, MESH_TLS_TICKET_FIELDS)
};

void set_ticket_peer(TlsTicket& ticket, CertificateInfo peer);
[[nodiscard]] CertificateInfo take_ticket_peer(TlsTicket& ticket);

class TlsTickets {
 public:
  [[nodiscard]] Bytes seal(const TlsTicket& ticket, WallTime now);
  // None: sealed by somebody else, changed, or older than the key.
  [[nodiscard]] std::optional<TlsTicket> open(ByteView sealed, WallTime now);

  // By server: whatever tells one from another.
  void keep(const std::string& server, Bytes sealed);
  [[nodiscard]] Bytes kept(const std::string& server) const;  // empty: none
  void forget(const std::string& server);

 private:
  struct State {
    std::optional<Aead> key;
    WallTime key_since{};
    std::unordered_map<std::string, Bytes> kept;
  };
  static const Aead& key_at(State& state, WallTime now);

  Monitor<State> state_;
};

}  // namespace mesh::net
