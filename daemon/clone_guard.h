// Keeps two hosts from acting as one node (docs/hosts.md, "Images and clones").
//
// A host is fenced only on proof: a process at another address responds for the same node ID and outranks
// this one. A new address or new hardware alone is never enough. This protects against accidents, not against
// a stolen key.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "agent/doctor/facts.h"
#include "agent/identity/host_binding.h"
#include "agent/membership/clone_observer.h"
#include "gossip/driver_query.h"
#include "model/config/config.h"
#include "net/loop/timer.h"

namespace mesh::daemon {

inline constexpr Duration kCloneProbeTimeout = milliseconds(1500);  // allows for one retransmitted SYN
inline constexpr Duration kCloneProbeInterval = milliseconds(250);
inline constexpr std::size_t kCloneProbesMax = 8;  // per interval, and members asked at startup

// Another live process that uses this node's ID.
struct Rival {
  net::Address address;
  std::optional<agent::IdentityClaim> claim;  // none: unproven, as from release 0.1.0
};

// Probes the node's last address and the address that the pool has for it. Blocks for at most twice
// kCloneProbeTimeout. `config` has been through complete().
[[nodiscard]] Result<std::optional<Rival>> find_rival(const model::Config& config,
                                                      const agent::NodeIdentity& node);

// Runs before the daemon sends anything under its identity. Errors: Denied if this host is fenced, or is a
// server whose machine and address have both changed.
[[nodiscard]] Status check_not_clone(const model::Config& config, const agent::NodeIdentity& node);

// Catches the conflicts that the startup check could not see, such as across a partition. Agent loop.
class CloneGuard final : public CloneObserver {
 public:
  // on_fenced must stop the process without a gossip leave, which would mark the original as gone.
  CloneGuard(net::Loop& loop, const model::Config& config, const agent::NodeIdentity& node,
             UniqueFunction<void(const Error&)> on_fenced);

  void set_keys(ByteView keys) override;
  void seen_at(const net::Address& address) override;
  // The address that the catalog currently has for this node.
  void catalog_has(const std::string& ip);

  // These three reread host.json, which `meshctl identity claim` may have replaced.
  [[nodiscard]] Bytes respond(ByteView challenge) const override;
  [[nodiscard]] agent::CloneFact fact() const;
  // Errors: Precondition if leaving might evict a host that this one was copied from.
  [[nodiscard]] Status check_may_leave() const;

 private:
  [[nodiscard]] agent::HostBinding binding() const;
  [[nodiscard]] agent::IdentityClaim claim() const;
  void probe_suspects();
  void on_rival(const Rival& rival);

  net::Loop& loop_;
  agent::NodeFiles files_;
  agent::NodeRecord record_;
  agent::Machine machine_;
  net::Address self_;
  WallTime started_at_;
  Bytes process_;
  Bytes claim_key_;
  UniqueFunction<void(const Error&)> on_fenced_;
  std::set<net::Address> suspects_;
  bool registered_ = false;  // the catalog has this host's address
  std::string overwriter_;   // the last address that replaced it
  MonoTime overwritten_at_{};
  MonoTime next_probe_{};
  std::optional<net::Address> reported_;
  gossip::IdentityQuery query_;
  net::Timer timer_;
};

}  // namespace mesh::daemon
