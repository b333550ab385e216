// Resolves a host name, connects and optionally performs a TLS handshake. The resulting stream is not reading
// yet. All dials of a process share one handshake thread, which starts with the first handshake.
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

struct ForwardProxy;
class ProxyTunnel;

struct DialTarget {
  HostPort address;
  MonoTime deadline;  // REQUIRES a real time
  std::optional<TlsClientOptions> tls{};
  // With TLS, the stream is a tunnel to `address`. Without, it ends at the proxy.
  std::shared_ptr<const ForwardProxy> proxy{};
  std::optional<Endpoint> endpoint{};  // replaces `address`
};

class Dial {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<ByteStream>>)>;

  // An error in `target` is reported through on_done, like any other.
  Dial(Loop& loop, Result<DialTarget> target, OnDone on_done);
  ~Dial();
  Dial(const Dial&) = delete;
  Dial& operator=(const Dial&) = delete;

 private:
  void on_connected(Result<std::unique_ptr<Stream>> connected);
  void secure(Result<std::unique_ptr<Stream>> connected);
  void finish(Result<std::unique_ptr<ByteStream>> result);

  Result<DialTarget> target_;
  OnDone on_done_;
  Timer error_timer_;
  std::optional<Reach> reach_;
  std::optional<StreamConnect> connect_;
  std::unique_ptr<ProxyTunnel> tunnel_;
  std::optional<TlsHandshake> handshake_;
};

}  // namespace mesh::net
