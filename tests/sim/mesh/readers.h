// Programs on an agent's host that wait for changes, each with one blocking query open at a time: ServiceReader follows a
// service through the agent's own copy of the catalog, KeyReader a key through a server. They judge what they are told.
//
// One thread; gone with the agent's process, before what they were given.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "agent/http_api/shared_reads.h"
#include "agent/rpc/server_client.h"
#include "base/rng.h"
#include "tests/sim/mesh/mesh_checker.h"
#include "tests/sim/process.h"

namespace mesh::sim {

class ServiceReader {
 public:
  struct Parts {
    Process& process;
    agent::SharedReads& reads;
    const MeshChecker& checker;
    std::function<agent::AgentViewPtr()> view;
  };
  ServiceReader(Parts parts, Rng rng, std::string service)
      : parts_(std::move(parts)), rng_(rng), service_(std::move(service)) {}

  void ask();
  // The agent shows this, and has answered whom it woke.
  void on_shown(const agent::AgentView& view) const;

 private:
  void on_answer(const net::HttpResponse& response);

  Parts parts_;
  Rng rng_;
  std::string service_;
  agent::Target target_;
  bool stale_ = false;
  bool waits_ = false;
  std::uint64_t seen_ = 0;   // by anybody when it asked
  std::uint64_t index_ = 0;       // of the last answer
  Bytes body_;
};

class KeyReader {
 public:
  KeyReader(Process& process, agent::ServerClient& servers, Rng rng, std::string key)
      : process_(process), servers_(servers), rng_(rng), key_(std::move(key)) {}

  void ask();

 private:
  Process& process_;
  agent::ServerClient& servers_;
  Rng rng_;
  std::string key_;
  std::uint64_t index_ = 0;
};

}  // namespace mesh::sim
