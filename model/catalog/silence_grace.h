// The grace for a host that has just fallen silent: its instances stay in a discovery result that would
// otherwise be empty, even after failover. Pure; any thread.
//
// The state machine marks `serfHealth` when it turns from passing to silent, and the leader removes the mark
// after kSilenceGrace. Both ends are changes of the catalog, so they wake blocking queries. If the
// servers fall silent too, each agent ends the grace by its own clock (agent/grace_limit.h).
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "base/time.h"
#include "model/catalog/catalog.h"
#include "model/catalog/discovery_sites.h"

namespace mesh::model {

// Together with gossip's 1.4 s or more, this covers the 6 s that Consul tolerates.
inline constexpr Duration kSilenceGrace = seconds(5);
// The mark, in Check::notes. It is stored and replicated, so it must not change.
inline constexpr std::string_view kSilenceGraceNote =
    "The agent has just stopped responding. Its instances stay in results that would otherwise be empty.";

enum class Grace : std::uint8_t { None, Granted };

[[nodiscard]] inline bool is_in_grace(const Check& check) {
  return check.status == CheckStatus::Critical && check.check_id == kSerfHealth &&
         check.notes == kSilenceGraceNote;
}

// The instance's status if its host had not just fallen silent.
[[nodiscard]] inline CheckStatus status_with_grace(const InstanceView& view) {
  if (view.status != CheckStatus::Critical ||
      std::ranges::none_of(view.checks, [](const Check* check) { return is_in_grace(*check); }))
    return view.status;
  CheckStatus worst = CheckStatus::Passing;
  for (const Check* check : view.checks)
    if (!is_in_grace(*check)) worst = std::min(worst, check->status);
  return worst;
}

// A reader that is cut off from the site's leader would never see the mark removed, so it grants no grace.
[[nodiscard]] inline Grace grace_at(const Catalog& local, const Site& site, bool has_leader) {
  const bool current = has_leader && (site.peering == nullptr || local.peer_reachable(site.alias()));
  return current ? Grace::Granted : Grace::None;
}

}  // namespace mesh::model
