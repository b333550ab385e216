// Turns a backup into the only server of a cluster, offline (docs/backup.md).
//
//   open_backup -> [copy_as_new_cluster] -> restore_server
//
// The restored server has a new node ID, key and server ID, so it never shares an identity with a lost
// server. Any thread; only restore_server does I/O.
#pragma once

#include <functional>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "server/backup/backup_file.h"
#include "server/bootstrap/create_cluster.h"
#include "server/ca/ca_key.h"
#include "server/state/state.h"

namespace mesh::server {

// A cluster's state together with its decrypted keys. The state has a cluster row and an active root.
struct ClusterImage {
  State state;
  CaKey ca_key;
  std::string root_key_pem;
  Bytes gossip_keys;
  std::string management_token;  // only for a new cluster
};

// Checks everything that a restore needs. Errors: Corrupt, Invalid, Unsupported (a later release's state).
[[nodiscard]] Result<ClusterImage> open_backup(const Backup& backup);

// A cluster with the data and policies of `original`, but with a new ID, CA, gossip key and management token.
// It has none of the original's hosts, tokens, sessions or history.
[[nodiscard]] Result<ClusterImage> copy_as_new_cluster(const State& original, WallTime now);

struct RestoreTarget {
  std::string data_dir;
  std::string node_name;
  std::string rpc_address;
  // Stores the host's node identity, as NewCluster::save does.
  std::function<Status(const CreatedCluster&)> save;
};

// Removes all servers of the image from the cluster and adds this host. An interrupted call leaves no server
// and can be repeated. Errors: Conflict (the directory or the node name is in use), Invalid (the node name),
// Precondition (the CA has expired), Io, those of `save`.
[[nodiscard]] Result<CreatedCluster> restore_server(const ClusterImage& image, const RestoreTarget& target,
                                                    WallTime now);

}  // namespace mesh::server
