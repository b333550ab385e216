// What makes a second handshake with the same peer cost no signature: session tickets (RFC 5077). For session.cc.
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

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/monitor.h"
#include "base/time.h"
#include "net/crypto/crypto.h"

namespace mesh::net {

inline constexpr Duration kTicketKeyTime = hours(1);  // then another key; what the old one sealed is gone
inline constexpr std::size_t kKeptSessionsMax = 256;  // of a client's certificate, 2 KB each; then some other one goes

#define MESH_TLS_TICKET_FIELDS(F)                                                                          \
  F(1, std::string, session, "Session", "mbedTLS's: secret, peer's certificate, a client's ticket", kBytes) \
  F(2, std::string, root_key_hash, "RootKeyHash", "of the root that the peer's chain leads to", kBytes)    \
  F(3, WallTime, not_after, "NotAfter", "the first end of a certificate: the peer's, those above it, ours")
struct TlsTicket {
  MESH_MESSAGE(TlsTicket, MESH_TLS_TICKET_FIELDS)
};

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
