// A connection to a listener that leads to one local instance (docs/reference/direct-port.md). Worker loop
// only.
//
// Direct port: mutual TLS, admission, and then a relay or HTTP, as the instance's main port declares. The
// connection counts as pending until the handshake has finished. Only this cluster's roots are trusted,
// because without a server name nothing could select a peer's bundle. Exposed paths: plain HTTP from
// anonymous clients; see http/exposed_paths.h.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "agent/proxy/balancing/service_loader.h"
#include "agent/proxy/listeners/connection.h"
#include "agent/proxy/transport/program_dial.h"

namespace mesh::proxy {

class DirectConnection final : public Connection, net::StreamObserver {
 public:
  // `host` holds a slot in ConnectionTable::pending(), which this object releases.
  DirectConnection(ConnectionTable& table, std::unique_ptr<net::Stream> accepted, const ServiceBind& bind,
                   std::string host);
  ~DirectConnection() override;

  void start() override;

 private:
  [[nodiscard]] const LocalInstance* target() const;
  void serve_exposed();
  void start_handshake();
  void on_secured(Result<std::unique_ptr<net::TlsStream>> result);
  [[nodiscard]] std::optional<EndReport> identify_client();
  void serve_if_listening(const LocalInstance& instance);
  void dial(const LocalInstance& instance);
  void on_dialed(Result<std::unique_ptr<net::ByteStream>> result);
  void leave_pending();
  void release() override;

  // The stream does not read before the relay or HTTP takes it.
  void on_data(ByteView) override {}
  void on_end() override {}
  void on_failed(const Error& error) override;

  std::unique_ptr<net::Stream> accepted_;
  std::optional<std::string> pending_host_;
  std::unique_ptr<ServiceWait> certificate_wait_;
  std::shared_ptr<const net::TrustBundle> trust_;  // with which the handshake began
  std::unique_ptr<net::TlsHandshake> handshake_;
  std::unique_ptr<net::TlsStream> stream_;
  std::unique_ptr<ProgramDial> dial_;
  Bytes proxy_header_;
  model::Timeouts timeouts_;
};

}  // namespace mesh::proxy
