// The instances that a drain covers, with what is needed to attribute calls to them. Pure; any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/view.h"

namespace mesh::agent {

struct DrainedInstance {
  std::string id{};
  std::string service{};
  bool dialed_directly = false;
  bool has_ingress = false;              // outside clients call under the service's name
  bool awaits_outside_clients = false;   // they depend on what is being drained
  std::vector<std::string> forwarded{};  // the IDs of the external instances behind a terminating gateway

  std::set<std::uint16_t> ports{};              // TCP
  std::optional<net::IpAddress> address{};      // if its definition has one
  std::set<net::Address> foreign{};             // on these ports, but another application's
  std::set<net::IpAddress> member_addresses{};  // of the service's instances on other hosts
  std::vector<std::string> blind_spots{};       // why some direct connections cannot be seen
};

struct DrainScope {
  std::string target{};  // an instance ID, or empty for the host
  // Identifies the drain by the catalog index at which it began. Empty unless it is in effect and published.
  std::optional<std::uint64_t> epoch{};
  std::vector<DrainedInstance> instances{};
};

// `target` is as in DrainScope. The results point into `local`.
[[nodiscard]] std::vector<const LocalService*> drained_services(const LocalState& local,
                                                                const std::string& target);
// Whether captured connections to the instance's address stay with it.
[[nodiscard]] bool keeps_captured_callers(const model::Catalog& catalog,
                                          const model::ServiceInstance& instance);
[[nodiscard]] DrainScope drain_scope(const AgentView& view, const std::string& target);

}  // namespace mesh::agent
