// ExternalChecks: the checks of hosts without an agent, which the catalog has with a Definition. Agents whose node has the pair
// model::kExternalChecksMeta share them: each host is checked by one of those that live, chosen by rendezvous hashing (Thaler and
// Ravishankar, 1998), so that only the hosts of one that fails or comes change hands. Nobody is asked: all see the same catalog.
//
// Agent loop; the client outlives this. Limits: as of local checks; a change of the catalog is followed within kExternalLookAfter.
#pragma once

#include <string>

#include "agent/checks/runner.h"
#include "agent/rpc/server_client.h"
#include "model/catalog/catalog.h"

namespace mesh::agent {

inline constexpr Duration kExternalLookAfter = milliseconds(500);

// Those that this node is to run, by model::key_on_node(); none that runs a program. Pure.
[[nodiscard]] LocalState::Checks external_checks_of(const model::Catalog& catalog, const model::NodeId& runner);

class ExternalChecks {
 public:
  ExternalChecks(net::Loop& loop, ServerClient& servers, Rng rng, const model::Node& own);

  void update(const model::Catalog& catalog);
  // These checks are defined from other hosts, so they never present a client certificate.
  void set_ca(const std::string& path) { runner_.set_tls({.files = {.ca = path}}); }

 private:
  void look();
  void tell(const std::string& key, model::CheckStatus status, std::string_view output);

  net::Loop& loop_;
  ServerClient& servers_;
  const model::NodeId own_;
  const bool chosen_;
  model::Catalog catalog_;
  std::uint64_t index_ = 0;  // of the nodes and checks that were looked at
  LocalState::Checks checks_;
  CheckRunner runner_;
  net::Timer timer_;
};

}  // namespace mesh::agent
