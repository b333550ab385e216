// Dial: a connection for a check, from a host's name to a stream that does not read yet, through TLS if the check wants it.
//
// Agent loop. on_done is called once, never from inside the constructor, and may destroy the object. Destroying cancels.
// Errors: those of the target, of resolving, connecting and TLS.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "model/service/check.h"
#include "net/socket/reach.h"
#include "net/loop/timer.h"
#include "net/tls/handshake.h"

namespace mesh::agent {

// What all checks by TLS share; a thread and this host's roots, from the first such check on.
class CheckTls {
 public:
  [[nodiscard]] net::HandshakePool& pool();
  // For a server that is known as `host`, unless the check says otherwise. Errors: the roots cannot be read.
  [[nodiscard]] Result<net::TlsClientOptions> options(const model::CheckDefinition& check, const std::string& host);

 private:
  std::optional<net::HandshakePool> pool_;
  std::shared_ptr<const net::TrustBundle> roots_;
};

struct DialOptions {
  const model::CheckDefinition& check;  // read during the call
  MonoTime deadline;                    // REQUIRES a real time
  CheckTls* tls = nullptr;              // null: without; else it outlives the dial
  std::vector<std::string> alpn{};
};

class Dial {
 public:
  using OnDone = UniqueFunction<void(Result<std::unique_ptr<net::ByteStream>>)>;

  Dial(net::Loop& loop, const Result<net::HostPort>& where, DialOptions options, OnDone on_done);
  Dial(const Dial&) = delete;
  Dial& operator=(const Dial&) = delete;

 private:
  void connect(const Result<net::Endpoint>& reached);
  void secure(Result<std::unique_ptr<net::Stream>> connected);
  void finish(Result<std::unique_ptr<net::ByteStream>> result);

  net::Loop& loop_;
  const MonoTime deadline_;
  CheckTls* const tls_;
  Result<net::TlsClientOptions> client_ = net::TlsClientOptions{};  // or what is wrong from the start, for the timer
  OnDone on_done_;
  net::Timer fault_timer_;
  std::optional<net::Reach> reach_;
  std::optional<net::StreamConnect> connect_;
  std::optional<net::TlsHandshake> handshake_;
};

}  // namespace mesh::agent
