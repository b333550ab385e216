#include "tests/sim/mesh/mesh_checker.h"

#include <algorithm>
#include <iterator>

#include "tests/sim/mesh/partial_catalog.h"
#include "tests/sim/outcome.h"

namespace mesh::sim {
namespace {

// One root signs, and at most one before it is trusted.
void check_roots(HostId server, const model::Catalog& catalog) {
  const auto roots = catalog.roots();
  const auto signing = std::count_if(roots.begin(), roots.end(), [](const model::CaRoot* root) { return root->active; });
  if (!roots.empty() && (signing != 1 || roots.size() > 2)) violation("server {} has {} roots at {}, and {} sign", server, roots.size(), catalog.index(), signing);
}

}  // namespace

MeshChecker::Change MeshChecker::last_change(std::uint64_t up_to) const {
  const auto next = truth_.upper_bound(up_to);
  if (next == truth_.begin()) return {};
  const auto& [index, catalog] = *std::prev(next);
  return {index, catalog};
}

void MeshChecker::on_applied(HostId server, const model::ChangeSet& changes, const model::Catalog& after) {
  const bool of_catalog = std::any_of(changes.rows.begin(), changes.rows.end(),
                                      [](const model::RowChange& row) { return model::is_catalog_table(row.table_id); });
  if (!of_catalog) return;
  check_roots(server, after);
  const auto [first, fresh] = truth_.emplace(changes.index, after);
  if (!fresh && first->second.hash() != after.hash()) violation("server {} comes to another catalog at {}", server, changes.index);
}

void MeshChecker::on_loaded(HostId server, const model::Catalog& catalog) const {
  if (catalog.hash() != last_change(catalog.index()).catalog.hash()) violation("server {} loads another catalog of {}", server, catalog.index());
}

void MeshChecker::on_shown(HostId agent, const model::Catalog& catalog) {
  std::uint64_t& last = shown_[agent];
  if (catalog.index() < last) violation("agent {} goes back from {} to {}", agent, last, catalog.index());
  last = catalog.index();
  const Change change = last_change(last);
  const std::string fault = replica_fault(catalog, change.catalog);
  if (!fault.empty()) violation("agent {} differs from the servers at index {}: {}", agent, last, fault);
  seen_ = std::max(seen_, change.index);
}

void MeshChecker::on_subscribed(HostId agent, std::uint64_t known_index) const {
  const auto shown = shown_.find(agent);
  if (known_index == 0 && shown != shown_.end() && shown->second != 0)
    violation("agent {} asks for everything anew: its copy of {} did not agree with a server's", agent, shown->second);
}

}  // namespace mesh::sim
