// The ports, ranges and paths that the services of this host hold. Every ownership check finds the holders
// here. Any thread; comparing paths reads the file system.
#pragma once

#include <functional>
#include <map>

#include "agent/claims/claims.h"
#include "agent/proxy/snapshot/socket_place.h"

namespace mesh::agent {

struct HeldClaim {
  Claim claim;
  const LocalService* holder = nullptr;  // for a node check, a service without a name
};

// The local state must outlive the table.
class ClaimTable {
 public:
  using ClaimsOf = std::function<std::vector<Claim>(const LocalService&)>;

  explicit ClaimTable(const AgentView& view);
  // A cheaper table with only some of the services' claims.
  ClaimTable(const LocalState& local, const ClaimsOf& select);

  // The claims on the same port at any address (see claims_overlap()), or on the same socket by any path.
  // A single port is held for both TCP and UDP. Ranges and application sockets have no rivals, because only
  // files declare them.
  [[nodiscard]] std::vector<const HeldClaim*> rivals_of(const Claim& wanted) const;
  [[nodiscard]] std::vector<std::string> application_sockets() const;
  [[nodiscard]] const std::vector<HeldClaim>& ranges() const { return ranges_; }
  [[nodiscard]] bool has_ports() const { return !ports_.empty() || !ranges_.empty(); }

 private:
  struct HeldPath {
    HeldClaim held;
    mutable std::optional<proxy::SocketPlace> found{};

    [[nodiscard]] const proxy::SocketPlace& place() const;
  };

  void add(HeldClaim held);
  [[nodiscard]] std::vector<const HeldClaim*> rivals_of_bind(const std::string& path) const;

  std::multimap<std::uint16_t, HeldClaim> ports_;
  std::vector<HeldClaim> ranges_;
  std::vector<HeldPath> sockets_;
  std::multimap<std::string, HeldPath> binds_;  // by file name
};

}  // namespace mesh::agent
