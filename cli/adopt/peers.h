// The mesh's names for what a unit talks to: which service answers at an address that it dials, which node calls it.
#pragma once

#include <string>
#include <vector>

#include "base/result.h"
#include "cli/adopt/sight.h"
#include "cli/client.h"
#include "cli/self.h"
#include "model/service/service.h"

namespace mesh::cli {

inline constexpr std::size_t kServicesAskedMax = 1000;  // beyond, calls stay without a name

// An instance in the catalog, and where it can be dialled past the mesh.
struct Registered {
  model::ServiceInstance instance;
  std::string address;     // its own, or its node's
  bool on_this_host = false;
  bool critical = false;  // one of its checks is
};
// Does it answer at this address? Then the port of the mesh for that, else 0. Pure.
[[nodiscard]] std::uint16_t mesh_port_for(const Registered& one, const net::Address& dialled);

// Fills in Sight::registrations and registered_as. local: the agent's instances. in_files: the definitions in its
// configuration. wanted: the name that the user chose, or empty. Pure.
void match_registrations(const std::vector<model::ServiceInstance>& local, const std::vector<model::ServiceDefinition>& in_files,
                         const std::string& wanted, Sight& sight);

// Errors: the agent's. Main thread; blocks.
[[nodiscard]] Result<std::vector<model::ServiceInstance>> local_instances(Client& client);
// The service's instances in the catalog. Errors and thread as above.
[[nodiscard]] Result<std::vector<Registered>> instances_of(Client& client, const Self& self, const std::string& service);
// Fills in names. Errors: the agent's; what has no name is none. Main thread; blocks.
[[nodiscard]] Status name_peers(Client& client, Sight& sight);
// Also finds services by their secondary addresses, for which it must read all of them. Errors and thread as above.
[[nodiscard]] Status name_remaining_calls(Client& client, Sight& sight);
// Fills in Sight::other_nodes. Errors and thread as above.
[[nodiscard]] Status find_other_nodes(Client& client, const std::string& service, Sight& sight);

}  // namespace mesh::cli
