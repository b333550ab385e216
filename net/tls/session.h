// One TLS handshake as a machine of bytes: step(bytes that came) -> bytes to send. mbedTLS does it; its context (38 KB) lives
// as long as the handshake. What it leaves is a TlsSession: keys and who the peer is.
//
// A session of before is taken up again (tickets.h) only where a full handshake would end well now: same checks, no
// signatures. Else this is a full handshake, which says what is wrong.
//
// Thread: one at a time, any. No sockets, no waiting; certificates are judged by the wall clock.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/result.h"
#include "net/tls/certificate.h"
#include "net/tls/handshake.h"
#include "net/tls/handshake_schedule.h"
#include "net/tls/record.h"

namespace mesh::net {

// Wipes its keys when it goes.
struct TlsSession {
  TlsSession() = default;
  TlsSession(TlsSession&&) = default;
  TlsSession& operator=(TlsSession&&) = default;
  ~TlsSession();

  TrafficKey write;
  TrafficKey read;
  std::optional<CertificateInfo> peer;  // none: the client showed no certificate
  Bytes peer_root_key_hash;             // of the root that the peer's chain leads to; empty: none, or a pinned one
  std::string alpn;
  std::string server_name;
  bool dialled = false;   // by our side; not told of one that was handed over
  bool ended = false;     // of one that was handed over: its peer's end came already
  bool bare_end = false;  // an end without close_notify is one: others than our own often send none
  bool end_marker = false;  // handed over after TlsStream::begin_stream()
};

enum class HandshakeEffort : std::uint8_t {
  Light,  // hellos, tickets, Finished and all of a resumed handshake: about 0.1 ms
  Any,    // certificates, signatures and a full handshake's key exchange, too
};

class HandshakeSession {
 public:
  using Progress = HandshakeSchedule::Step;

  explicit HandshakeSession(TlsClientOptions options);
  explicit HandshakeSession(TlsServerOptions options);
  ~HandshakeSession();
  HandshakeSession(const HandshakeSession&) = delete;
  HandshakeSession& operator=(const HandshakeSession&) = delete;

  // A client's first step takes no bytes. Appends to `out` what is to be sent, also (an alert) when it fails.
  // Not to be called again after Done or Failed.
  Progress step(ByteView in, Bytes& out, HandshakeEffort effort = HandshakeEffort::Any);
  // The last step was light and returned NeedsBytes because heavy work comes next. The next step needs no new bytes.
  [[nodiscard]] bool heavy_next() const;

  // After Done, once each.
  [[nodiscard]] TlsSession take_session();
  [[nodiscard]] Bytes take_rest();  // bytes that came behind the handshake: encrypted records
  [[nodiscard]] bool resumed() const;
  // After Failed.
  [[nodiscard]] const Error& failure() const;
  // After Failed, once. With a cached session mbedTLS offers only that session's TLS version. If the server rejected
  // the hello, the session has been forgotten, and a new connection with these options may succeed.
  [[nodiscard]] std::optional<TlsClientOptions> take_retry();

 private:
  class Machine;
  std::unique_ptr<Machine> machine_;
};

}  // namespace mesh::net
