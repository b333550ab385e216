#include "tests/sim/proxy/invariant.h"

#include <algorithm>
#include <array>
#include <bitset>

namespace mesh::proxy_sim {
namespace {

constexpr auto kInvariantNames = std::to_array<std::string_view>(
    {"completion", "integrity", "backpressure", "repetition", "retry", "budget", "deadline", "progress",
     "cause", "refusal", "stickiness", "policy", "limit", "leak", "accounting"});
static_assert(kInvariantNames.size() == static_cast<std::size_t>(Invariant::Accounting) + 1);

std::bitset<kInvariantNames.size()> ignored_invariants;

}  // namespace

bool ignore_invariant(std::string_view name) {
  const auto* const found = std::ranges::find(kInvariantNames, name);
  if (found == kInvariantNames.end()) return false;
  ignored_invariants.set(found - kInvariantNames.begin());
  return true;
}

void report_broken(Invariant invariant, const std::string& what) {
  const auto index = static_cast<std::size_t>(invariant);
  if (!ignored_invariants[index]) sim::violation("{}: {}", kInvariantNames[index], what);
}

}  // namespace mesh::proxy_sim
