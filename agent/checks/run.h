// One run of a check: the seam between the runner and the kinds of check.
//
// To add a kind of check: a class like HttpRun or TcpRun, a branch in CheckRunner::start_run, its field in
// model/service/check.h.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/function.h"
#include "model/service/check.h"
#include "net/address.h"

namespace mesh::net {
class Http1Client;
class Loop;
}  // namespace mesh::net

namespace mesh::agent {

struct CheckResult {
  model::CheckStatus status = model::CheckStatus::Critical;
  std::string output;  // for people; who keeps it cuts it
};

class CheckTls;

// Whether a check may connect to this address, or use a connection to it. Null: yes.
using MayProbe = std::function<Status(const std::string& check_id, const net::Address& target)>;

// Whether a check of this instance may use a Unix socket (agent/proxy/snapshot/socket_guard.h). Null: yes.
struct SocketRules {
  using Rule = std::function<Status(const std::string& service_id, const std::string& name)>;
  Rule check_path{};  // without a connection
  Rule check_peer{};  // by the name of the connected socket
};
using PeerCheck = std::function<Status(const net::Endpoint& peer)>;

// What a run is made with. All of it outlives the run, but for the definition, which is read while it is made.
struct RunParts {
  net::Loop& loop;
  net::Http1Client& http;
  CheckTls& tls;
  const model::CheckDefinition& check;
  MonoTime deadline;  // REQUIRES a real time
  bool client_certificate = false;  // whether the check may present check_tls.certificate
  std::optional<net::IpAddress> own_namespace{};  // the only namespace alias that the check may connect to
  MayProbe may_probe{};
  SocketRules sockets{};

  // To be called once the run has connected.
  [[nodiscard]] PeerCheck peer_check() const {
    return [rule = sockets.check_peer, service = check.service_id, probe = may_probe, id = check.check_id](const net::Endpoint& peer) {
      if (peer.is_unix()) return rule ? rule(service, peer.unix_path()) : Status();
      return probe ? probe(id, peer.address()) : Status();
    };
  }
};

// Agent loop. A run reports once, by its deadline, never from inside its constructor. Destroying it cancels; it may not be
// destroyed inside its own report.
class CheckRun {
 public:
  using OnDone = UniqueFunction<void(CheckResult)>;
  virtual ~CheckRun() = default;
};

}  // namespace mesh::agent
