// Resolves a host name, connects and optionally performs a TLS handshake. The resulting stream is not reading
// yet.
//
// One loop. on_done is called once, never from the constructor, and may destroy the object. Destroying
// cancels.
#pragma once

#include <memory>
#include <optional>

#include "net/loop/timer.h"
#include "net/socket/reach.h"
#include "net/tls/handshake.h"

namespace mesh::net {

struct DialTarget {
  HostPort address;
  MonoTime deadline;              // REQUIRES a real time
  HandshakePool* pool = nullptr;  // null for plain TCP; must outlive the dial
  TlsClientOptions tls{};
};

class Dial {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<ByteStream>>)>;

  // An error in `target` is reported through on_done, like any other.
  Dial(Loop& loop, Result<DialTarget> target, OnDone on_done);
  Dial(const Dial&) = delete;
  Dial& operator=(const Dial&) = delete;

 private:
  void connect(const Result<Endpoint>& resolved);
  void secure(Result<std::unique_ptr<Stream>> connected);
  void finish(Result<std::unique_ptr<ByteStream>> result);

  Loop& loop_;
  Result<DialTarget> target_;
  OnDone on_done_;
  Timer error_timer_;
  std::optional<Reach> reach_;
  std::optional<StreamConnect> connect_;
  std::optional<TlsHandshake> handshake_;
};

}  // namespace mesh::net
