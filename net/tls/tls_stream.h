// TlsStream: the ByteStream that a handshake (handshake.h) gives: TLS records by our own code (record.h) over a
// socket. What ByteStream promises holds; TLS adds:
//
// - shutdown_write() sends close_notify, then FIN. Reading goes on, as with plain TCP: RFC 5246 would have the peer close
//   at once, but a relay needs both directions to end apart.
// - Who dialled sends FIN, and calls on_write_closed(), only after the peer's end: whose socket ends first keeps its port for a
//   minute (TIME_WAIT), and a host has but 28,000 ports for all that it dials at another's mesh port.
// - The peer's end is on_end() only if its close_notify came; a FIN without one is on_failed(Unavailable, "truncated"), but
//   from a peer of TlsWorld::Outside.
// - An alert or a record that is not allowed fails the stream (Unavailable; Corrupt) after our alert was sent.
//   Renegotiation is refused. TLS 1.3 keys are updated automatically.
// - A reset of the connection below is reset_by_peer(); reset() sends RST, without an alert.
// - queued_bytes() and the marks count encrypted bytes.
//
// Cost per read: one copy (decryption) into a buffer of the thread. Per write: one copy (encryption), up to 64 KiB of records in
// one system call. An idle stream holds two keys and no buffers; bytes of an unfinished record (at most 16.4 KiB) are held while
// they wait. Thread: the loop of the socket.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "base/bytes.h"
#include "net/socket/byte_stream.h"
#include "net/socket/tcp.h"
#include "net/tls/certificate.h"
#include "net/tls/version.h"

namespace mesh::net {

struct TlsSession;  // session.h: what a handshake leaves

class TlsStream final : public ByteStream {
 public:
  // For net/tls and its tests: wraps a connected stream. early: encrypted bytes that came with the end of the handshake.
  // unsent: our own last words of it; they travel with the first record that is written in this turn of the loop.
  TlsStream(std::unique_ptr<Stream> below, TlsSession session, Bytes early, Bytes unsent = {});
  ~TlsStream() override;  // closes at once; the peer, without close_notify, takes it for truncated

  // The peer's leaf; null if it showed none (a client, where the server allows that).
  [[nodiscard]] const CertificateInfo* peer() const;
  // CertificateInfo::key_hash of the root that the peer's chain leads to; empty: it showed none, or the root was pinned.
  [[nodiscard]] const Bytes& peer_root_key_hash() const;
  [[nodiscard]] const std::string& alpn() const;         // empty: none
  [[nodiscard]] const std::string& server_name() const;  // that the client asked for
  // Frees these four, a kilobyte; they may not be asked for afterwards.
  void forget_handshake();
  [[nodiscard]] TlsVersion version() const;
  // For an outside peer that always sends close_notify: from now on, a FIN without it is a failure.
  void require_close_notify();

  // For protocols that carry several streams in sequence. Until end_stream(), an empty data record (the end marker)
  // takes the place of close_notify and FIN in both directions. close_notify from the peer still ends its direction.
  void begin_stream();
  // Like shutdown_write(), but sends `next` after the end marker in the same write. The peer reads it after its
  // end_stream(). Returns false and does nothing if no marker can be sent. `next` must fit in one record.
  [[nodiscard]] bool shutdown_write_and_send(ByteView next);
  // True if both directions ended with a marker and all output is with the kernel. The connection is then open in
  // both directions again, with reading paused.
  [[nodiscard]] bool end_stream();

  void set_observer(StreamObserver* observer) override;
  void set_options(const StreamOptions& options) override;
  void resume_reading() override;
  void pause_reading() override;
  [[nodiscard]] bool reading() const override;
  using ByteStream::write;
  bool write(std::span<const ByteView> pieces) override;
  bool write_owned(Bytes data) override;
  void shutdown_write() override;
  void reset() override;
  [[nodiscard]] std::size_t queued_bytes() const override;
  [[nodiscard]] bool above_high_mark() const override;
  [[nodiscard]] bool failed() const override;
  [[nodiscard]] bool reset_by_peer() const override;
  [[nodiscard]] bool host_lost() const override;
  [[nodiscard]] bool at_record_limit() const override;
  [[nodiscard]] HandedStream hand_over() override;
  [[nodiscard]] const Endpoint& local() const override;
  [[nodiscard]] const Endpoint& remote() const override;
  [[nodiscard]] Loop& loop() const override;

  [[nodiscard]] int descriptor() const override;

 private:
  struct Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace mesh::net
