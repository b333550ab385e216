// Turns the TLS settings of a health check into a dial target. Agent loop.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "agent/checks/run.h"
#include "model/config/config.h"
#include "model/service/check.h"
#include "net/tls/dial.h"

namespace mesh::agent {

class ClientTls;

// What all checks by TLS share: this host's roots, from the first such check on.
class CheckTls {
 public:
  // Takes effect with the next run.
  void configure(net::Loop& loop, const model::ClientTlsFiles& files);
  // For a server that is known as `host`, unless the check says otherwise. Errors: the roots cannot be read.
  [[nodiscard]] Result<net::TlsClientOptions> options(const model::CheckDefinition& check, const std::string& host, bool client_certificate);

 private:
  std::shared_ptr<const net::TrustBundle> roots_;
  std::shared_ptr<ClientTls> files_;  // null if none are configured
};

struct DialOptions {
  const model::CheckDefinition& check;  // read during the call
  MonoTime deadline;                    // REQUIRES a real time
  CheckTls* tls = nullptr;              // null: without
  std::vector<std::string> alpn{};
  bool client_certificate = false;
  std::optional<net::IpAddress> own_namespace{};  // as in RunParts
  MayProbe may_probe{};
};

// Denied if `where` is the alias of another network namespace. Host names never resolve to an alias.
[[nodiscard]] Result<net::DialTarget> dial_target(const Result<net::HostPort>& where, DialOptions options);

}  // namespace mesh::agent
