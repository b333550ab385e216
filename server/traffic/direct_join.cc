#include "server/traffic/direct_join.h"

#include <algorithm>
#include <optional>

namespace mesh::server {
namespace {

// The sum of one host's rows for one destination.
struct UnitsOfHost {
  std::string node;
  WallTime first_seen = WallTime::max();
  WallTime last_seen{};
  std::uint64_t count = 0;
  std::uint64_t open = 0;
  bool may_continue = false;  // a unit can still connect directly

  void add(const model::DirectFlow& row) {
    if (row.last_seen >= last_seen) node = row.node;
    first_seen = std::min(first_seen, row.first_seen);
    last_seen = std::max(last_seen, row.last_seen);
    count += row.count;
    open += row.open;
    may_continue = may_continue || !row.captured || row.open != 0;
  }
};

class DirectJoiner {
 public:
  explicit DirectJoiner(const DirectJoinInput& input) : input_(input) {
    for (const model::DirectFlow& row : input.rows) {
      if (row.source.empty() || row.same_host) continue;  // no host counts its own connections
      by_node_[key(row.destination, row.node)].push_back(&row);
      by_address_[key(row.destination, row.address)].push_back(&row);
    }
  }

  DirectJoin run() {
    for (const model::DirectFlow& row : input_.rows) {
      if (!row.source.empty()) {
        out_.rows.emplace_back(row).address.clear();
      } else if (auto rest = unexplained(row)) {
        out_.rows.push_back(std::move(*rest));
      }
    }
    return std::move(out_);
  }

 private:
  using Key = std::pair<std::string, std::string>;
  using Index = std::map<Key, std::vector<const model::DirectFlow*>>;

  static Key key(std::string_view destination, std::string_view origin) {
    return {model::fold_name(destination), model::fold_name(origin)};
  }

  // A removed host has no name for its address any more, and a later host may have the same address.
  [[nodiscard]] UnitsOfHost units_behind(const model::DirectFlow& seen) const {
    UnitsOfHost units;
    if (const auto found = by_address_.find(key(seen.destination, seen.address)); found != by_address_.end())
      for (const model::DirectFlow* row : found->second) units.add(*row);
    if (const auto found = by_node_.find(key(seen.destination, seen.node)); found != by_node_.end())
      for (const model::DirectFlow* row : found->second)
        if (row->address != seen.address) units.add(*row);
    return units;
  }

  [[nodiscard]] std::optional<WallTime> counted_since(const std::string& service) const {
    const auto found = input_.counted_since.find(service);
    return found == input_.counted_since.end() ? std::nullopt : std::optional(found->second);
  }

  [[nodiscard]] bool began_with_counting(const model::DirectFlow& seen) const {
    const auto start = counted_since(seen.destination);
    return !start || seen.first_seen <= *start + kDirectWatchDelay;
  }

  // A caller that is busy when the counting begins connects before its own host watches.
  bool has_earlier_connection(const model::DirectFlow& seen, const UnitsOfHost& units) {
    const Duration lead = units.first_seen - seen.first_seen;
    if (lead <= kDirectClockSlack) return false;
    if (lead > kDirectWatchDelay || !began_with_counting(seen)) return true;
    WallTime& since = out_.watched_since[seen.destination];
    since = std::max(since, units.first_seen);
    return false;
  }

  static bool has_later_connection(const model::DirectFlow& seen, const UnitsOfHost& units,
                                   const CallerHost& host) {
    const Duration lag = seen.last_seen - units.last_seen;
    if (lag <= kDirectClockSlack) return false;
    const bool is_reported =
        host.reported_at == WallTime() || seen.last_seen + kDirectClockSlack <= host.reported_at;
    if (is_reported || !units.may_continue) return true;
    // The host's next report will decide. Until then, a unit that was active shortly before is the likely
    // origin.
    return units.last_seen + kDirectReportDelay < host.reported_at;
  }

  // Counts are comparable only if both hosts saw the whole period, and have reported it.
  [[nodiscard]] bool has_other_connections(const model::DirectFlow& seen, const UnitsOfHost& units,
                                           const CallerHost& host) const {
    if (seen.count <= units.count) return false;
    if (host.misses_short) return true;
    return !began_with_counting(seen) && input_.now - seen.last_seen > kDirectReportDelay &&
           seen.count - units.count > 2 + units.count / 10;
  }

  std::optional<model::DirectFlow> unexplained(model::DirectFlow seen) {
    const UnitsOfHost units = units_behind(seen);
    if (units.node.empty()) return seen;
    const auto known = input_.hosts.find(units.node);
    const CallerHost host = known == input_.hosts.end() ? CallerHost() : known->second;
    const bool earlier = has_earlier_connection(seen, units);
    const bool later = has_later_connection(seen, units, host);
    const std::uint64_t surplus = seen.count - std::min(seen.count, units.count);
    if (later) {
      if (!earlier) seen.first_seen = std::max(seen.first_seen, units.last_seen);
    } else if (earlier && !host.misses_short) {
      seen.last_seen = surplus == 1 ? seen.first_seen : std::min(seen.last_seen, units.first_seen);
      seen.open = 0;
    } else if (!earlier && !has_other_connections(seen, units, host)) {
      return std::nullopt;
    }
    seen.count = std::max<std::uint64_t>(surplus, 1);
    seen.refused = std::min(seen.refused, seen.count);
    seen.open -= static_cast<std::uint32_t>(std::min<std::uint64_t>(seen.open, units.open));
    return seen;
  }

  const DirectJoinInput& input_;
  Index by_node_;
  Index by_address_;
  DirectJoin out_;
};

}  // namespace

DirectJoin join_direct_flows(const DirectJoinInput& input) { return DirectJoiner(input).run(); }

}  // namespace mesh::server
