// An HTTP forward proxy, such as Squid.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "net/http1/parser.h"
#include "net/loop/timer.h"
#include "net/socket/reach.h"

namespace mesh::net {

struct ForwardProxy {
  HostPort address{};
  std::string authorization{};          // the value of Proxy-Authorization; may be empty
  std::vector<std::string> no_proxy{};  // domains, which include their subdomains, and IP networks

  // `url` is http://[USER:PASSWORD@]HOST[:PORT]. The error does not quote it.
  [[nodiscard]] static Result<ForwardProxy> parse(std::string url);
  // False for loopback and for no_proxy. Names are not resolved.
  [[nodiscard]] bool serves(std::string_view host) const;
};

// The process's `forward_proxy` setting, or null. Any thread.
void set_configured_proxy(std::shared_ptr<const ForwardProxy> proxy);
[[nodiscard]] std::shared_ptr<const ForwardProxy> configured_proxy();

// Sends CONNECT (RFC 9110 section 9.3.6) on a connection to the proxy, for a protocol whose client speaks
// first. One loop. on_done is called once, never from the constructor, and may destroy the object. Destroying
// cancels.
class ProxyTunnel final : StreamObserver {
 public:
  ProxyTunnel(std::unique_ptr<Stream> stream, const ForwardProxy& proxy, const HostPort& to,
              MonoTime deadline, StreamConnect::OnDone on_done);

 private:
  void on_data(ByteView data) override;
  void on_end() override { on_failed(error(Code::Unavailable, "it closed the connection")); }
  void on_failed(const Error& why) override;

  std::unique_ptr<Stream> stream_;
  const std::string authority_;
  StreamConnect::OnDone on_done_;
  Http1ResponseParser parser_;
  Timer timer_;
};

}  // namespace mesh::net
