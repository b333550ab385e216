// Checks of a connection. TCP: passing if an address of the host takes one before the deadline, and with tcp_use_tls does a handshake.
// H2PING: if a PING of HTTP/2 (RFC 9113 section 6.7) is answered on it. Else critical.
#pragma once

#include <memory>
#include <string>

#include "agent/checks/check_tls.h"
#include "agent/checks/run.h"

namespace mesh::agent {

class TcpRun final : public CheckRun, net::StreamObserver {
 public:
  TcpRun(const RunParts& parts, OnDone on_done);

 private:
  void connected(Result<std::unique_ptr<net::ByteStream>> stream);
  void on_data(ByteView data) override;
  void on_end() override { finish(model::CheckStatus::Critical, "closed without a response"); }
  void on_failed(const Error& error) override { finish(model::CheckStatus::Critical, error.message); }
  void finish(model::CheckStatus status, std::string_view what);

  const bool pings_;
  const std::string where_;
  const MonoTime deadline_;
  const PeerCheck check_peer_;
  OnDone on_done_;
  net::Timer timer_;
  net::Dial dial_;
  std::unique_ptr<net::ByteStream> stream_;
  Bytes frames_;  // what is not looked at yet
};

}  // namespace mesh::agent
