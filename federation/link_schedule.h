// Decides which links one gateway dials to one peer, and when. It does no I/O.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/rng.h"
#include "base/time.h"

namespace mesh::model {
class Catalog;
struct Peering;
}  // namespace mesh::model

namespace mesh::federation {

inline constexpr std::size_t kLinkAddressesMax = 32;
inline constexpr std::size_t kLinkLanesMax = 48;  // data links in each direction, over all addresses
inline constexpr Duration kLinkRetryMax = seconds(10);

struct LinkSlot {
  std::string address{};  // HOST:PORT; empty for an accepted link
  bool data = false;      // otherwise control
  bool reverse = false;   // the acceptor opens the streams
  std::size_t lane = 0;   // not 0: an extra data link

  // NOLINTNEXTLINE(modernize-use-nullptr): it mistakes the implicit comparison with 0 for a pointer
  friend auto operator<=>(const LinkSlot&, const LinkSlot&) = default;
};

// The addresses that the gateway on this node should dial. Servers stand in while no dedicated gateway has a
// link, because the peer accepts a new gateway only after learning about it over a link.
[[nodiscard]] std::vector<std::string> link_addresses(const model::Catalog& catalog,
                                                      const model::Peering& peering,
                                                      std::string_view node_id);

// How many lanes this many tunnels need. Idle links cost a ping per second, so small sites get few.
[[nodiscard]] std::size_t lanes_for(std::size_t tunnels);

// Each address has four slots. The forward control link is dialed first, and the others only while it is up,
// so an unreachable address costs one attempt at a time.
class LinkSchedule {
 public:
  explicit LinkSchedule(Rng rng) : rng_(rng) {}

  // The caller drains the links that are no longer wanted.
  void set_addresses(const std::vector<std::string>& addresses);
  // Lanes are extra data links, which give the tunnels separate congestion windows. `gateways` is the number
  // of local ones, which share the lanes.
  void set_lanes(std::size_t wanted, std::size_t gateways);
  [[nodiscard]] std::size_t lanes() const { return lanes_; }
  [[nodiscard]] bool wants(const LinkSlot& slot) const { return slots_.contains(slot); }

  // The slots to dial now. A slot is not returned again before on_down().
  [[nodiscard]] std::vector<LinkSlot> take_due(MonoTime now);
  [[nodiscard]] MonoTime next_due() const;  // may be in the past, or kNever

  void on_up(const LinkSlot& slot, MonoTime now);
  // The dial failed, or the link closed or began to drain.
  void on_down(const LinkSlot& slot, MonoTime now);

 private:
  struct State {
    MonoTime due{};
    MonoTime up_since = kNever;
    unsigned failures = 0;
  };
  [[nodiscard]] bool may_dial(const LinkSlot& slot) const;

  Rng rng_;
  std::vector<std::string> addresses_;
  std::size_t lanes_ = 0;
  std::size_t gateways_ = 1;
  std::map<LinkSlot, State> slots_;
};

}  // namespace mesh::federation
