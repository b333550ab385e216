// Issues the identity of a server that has no leader to ask: the first server of a new or restored cluster.
// Any thread; takes milliseconds.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "model/cluster/member.h"
#include "model/identity/authority.h"
#include "server/bootstrap/create_cluster.h"

namespace mesh::server {

struct FirstServer {
  model::Member member;
  model::Leaf leaf;
};

// Reads the cluster and node names from `made` and stores the new key and certificate there.
// REQUIRES an active root among `roots`, whose private key is `root_key_pem`.
[[nodiscard]] Result<FirstServer> issue_first_server(CreatedCluster& made,
                                                     const std::vector<const model::CaRoot*>& roots,
                                                     const std::string& root_key_pem, WallTime now);

}  // namespace mesh::server
