// Settles the conflicts that admission cannot prevent: a file was added after a registration, an older
// release stored the registration, or an application chooses its ports at run time. Any thread.
#pragma once

#include "agent/claims/claim_table.h"

namespace mesh::agent {

// Whether a writer of the service also had service:write on the holder. Ignores an approval of all services.
[[nodiscard]] bool approves_by_name(const LocalService& service, const LocalService& holder);

// What files protect from API registrations: closed ports, listeners in ranges, and Unix sockets.
class FileClaims {
 public:
  // `local` must outlive this object. Ports are protected only if ACLs deny by default, because any client
  // could otherwise approve an alias.
  FileClaims(const LocalState& local, const model::Catalog& catalog);

  // The services with `exposure: mesh` whose ports the registration names without approval.
  [[nodiscard]] std::vector<const LocalService*> winners_over(const LocalService& service) const;
  // The services whose listeners the registration's callers must not reach.
  [[nodiscard]] proxy::RangeOwners owners_over(const LocalService& service) const;
  // The services that own the listener on this port, if it is one of their processes.
  [[nodiscard]] std::vector<const HeldClaim*> listener_claims_on(const Claim& wanted) const;
  // Empty if the service may reach the holder's listener on this port.
  [[nodiscard]] std::optional<proxy::RangeOwner> owner_over(const LocalService& service,
                                                            const LocalService& holder,
                                                            std::uint16_t port) const;
  [[nodiscard]] proxy::RangeOwners range_owners() const;
  // The service of owners_over() that was last seen listening on one of its ports; empty if there is none.
  [[nodiscard]] std::string listening_owner(const LocalService& service) const;
  // Whether it has a winner or a listening owner. It then receives no calls, and publishes no ports.
  [[nodiscard]] bool displaces(const LocalService& service) const;

  // Why a listener that no file declares must stay closed; empty if it may open.
  [[nodiscard]] std::string conflict_of_bind(const net::Endpoint& at) const;
  [[nodiscard]] std::vector<std::string> application_sockets() const { return table_.application_sockets(); }

 private:
  [[nodiscard]] std::vector<Claim> contestable_ports(const LocalService& service) const;

  const LocalState& local_;
  ClaimTable table_;
};

struct SharedClaim {
  std::string id;
  std::string what;
  std::string holder_id;
};
// Ports and process rules that two services have, although no writer with access to both has chosen that.
[[nodiscard]] std::vector<SharedClaim> unapproved_claims(const AgentView& view);

}  // namespace mesh::agent
