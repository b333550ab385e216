// Ownership of addresses in the catalog (docs/reference/ownership.md). Pure; any thread.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "model/acl/rights.h"
#include "model/rpc/command.h"

namespace mesh::model {

using AddressClaims = std::set<std::pair<std::uint16_t, std::string>>;  // port and canonical host

// Such a writer needs no ownership checks.
[[nodiscard]] bool writes_all_services(const Rights& writer);
// The holder's name if the writer may read it, for messages.
[[nodiscard]] std::string holder_text(const Rights& writer, std::string_view holder);
[[nodiscard]] Error claim_denied(const Rights& writer, std::string_view claim, std::string_view holder);

// One spelling for each IP address and host name.
[[nodiscard]] std::string canonical_host(const std::string& host);
// Whether a canonical host stands for the node on which it is registered.
[[nodiscard]] bool is_host_of(const Node& node, const std::string& host);
// Marks a row whose meta keys would otherwise let it hold its address as a container does.
void disclaim_external_address(const Node& node, ServiceInstance& row);
// Includes listeners that have no route yet.
[[nodiscard]] std::vector<std::uint16_t> gateway_listener_ports(const Catalog& catalog,
                                                                std::string_view name);

// Denied if a service that the writer cannot write holds one of the addresses claimed on `node`. For that
// node's agent: its own rows are skipped, because its local state is more recent.
[[nodiscard]] Status check_addresses(const Rights& writer, const Catalog& catalog, const Node& node,
                                     const AddressClaims& claims);
// The next topics that a partial catalog must load for check_addresses().
[[nodiscard]] TopicSet missing_address_topics(const Catalog& catalog, const Node& node,
                                              const AddressClaims& claims);
// The IDs of the nodes that have the address, or an instance with it. Without this, all nodes are searched.
using NodesAtAddress = std::function<std::vector<std::string_view>(const std::string& address)>;
// Checks the addresses that a registration or transaction adds. REQUIRES a command that permit() accepts.
[[nodiscard]] Status check_address_claims(const Rights& writer, const Catalog& catalog,
                                          const Command& command, const NodesAtAddress& nodes_at = {});

}  // namespace mesh::model
