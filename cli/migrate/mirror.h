// Mirrors nodes, instances and health between Consul and the mesh. No I/O.
//
// A host of the mesh appears in Consul as NAME-meshd, because Consul keeps deleting a node whose agent has
// left. A hold is a temporary node NAME-moving, which stands in for a host while neither agent runs on it.
#pragma once

#include "cli/migrate/convert.h"

namespace mesh::cli {

struct ConsulWrite {
  std::string node;
  std::string path;
  std::string body;
};

[[nodiscard]] bool has_consul_agent(const ConsulNode& node);

// The other names under which a host can appear while it moves.
[[nodiscard]] std::vector<std::string> copy_names(const std::string& host);

// Adds the copies of Consul's nodes. From a snapshot it takes only external nodes.
void convert_nodes(const ConsulData& data, const model::Catalog& mesh, Converted& out);

// A node with its instances and checks, without the fields that servers assign.
[[nodiscard]] model::RegisterCommand registration_of(const model::Catalog& mesh, const model::Node& node);

// The writes that update Consul's copies of mesh nodes, and that end holds which are no longer needed.
[[nodiscard]] std::vector<ConsulWrite> mirror_to_consul(const ConsulData& data, const model::Catalog& mesh,
                                                        WallTime now);

// The stand-in for a host's healthy instances, and the writes that create it. NotFound: no such Consul agent.
// `new_name` is the host's name in the mesh. If it is empty, the host is recognized by its name or address.
struct Hold {
  model::RegisterCommand node;
  std::vector<ConsulWrite> writes;
};
[[nodiscard]] Result<Hold> hold_node(const ConsulData& data, const std::string& name,
                                     const std::string& new_name, WallTime until);

}  // namespace mesh::cli
