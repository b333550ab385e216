// The ports and paths that a registration names (docs/reference/ownership.md). Any thread.
#pragma once

#include "agent/claims/listeners.h"
#include "agent/view.h"
#include "model/acl/address_claims.h"

namespace mesh::agent {

struct Claim {
  enum class Kind : std::uint8_t {
    Listener,      // the agent listens there
    Application,   // the application listens there
    Socket,        // the application listens on this Unix socket
    Range,         // the application may listen on any of these TCP ports, so they are reserved
    OwnListeners,  // holds only those of these TCP ports on which its processes listen
    Advertised,    // clients are sent there; holds nothing
    Check,         // the agent probes it; holds nothing
  };

  Kind kind = Kind::Application;
  std::string host;        // canonical, or a socket path; empty: any address of this host
  std::uint16_t port = 0;  // 0 for a socket
  ListenerKind listener = ListenerKind::Upstream;
  std::string key{};            // of a listener, for LocalService::held_since()
  std::string route{};          // of an upstream
  std::uint16_t last_port = 0;  // of Range and OwnListeners
  bool udp = false;

  [[nodiscard]] std::string text() const;
  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the generated comparison with 0
  friend auto operator<=>(const Claim&, const Claim&) = default;
};

// Everything except the agent's listeners, which depend on the catalog.
[[nodiscard]] std::vector<Claim> application_claims_of(const LocalService& service);
[[nodiscard]] std::vector<Claim> claims_of(const LocalService& service, const AgentView& view);
[[nodiscard]] std::optional<Claim> claim_of(const model::CheckDefinition& check);
[[nodiscard]] std::optional<Claim> socket_claim_of(const model::CheckDefinition& check);
// Those that the catalog publishes.
[[nodiscard]] model::AddressClaims address_claims_of(const std::vector<Claim>& claims);

// The address on this host, or the wildcard for one of its names. None for any other host.
[[nodiscard]] std::optional<net::IpAddress> local_ip_of(const std::string& host, const model::Node& node);
// Whether two claims on the same port can lead to the same socket, or attract each other's clients.
[[nodiscard]] bool claims_overlap(const Claim& wanted, const Claim& held, const LocalService& holder,
                                  const model::Node& node);

// Whether it leads to a listener of the daemon itself.
[[nodiscard]] bool reaches_daemon(const Claim& claim, const AgentView& view);

}  // namespace mesh::agent
