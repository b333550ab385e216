#include "agent/grace_limit.h"

#include <algorithm>
#include <memory>

#include "base/check.h"
#include "base/schema/wire.h"

namespace mesh::agent {

void GraceLimit::follow(AgentViewPtr view, MonoTime now) {
  static const model::Catalog kEmpty;
  static const Bytes kKeySuffix = model::key_on_node({}, model::kSerfHealth);
  const model::Catalog& before = view_ != nullptr ? view_->catalog : kEmpty;
  for (const model::TableId table : {model::kTableChecks, model::kTableImportedChecks}) {
    for (const Bytes& key : view->catalog.keys_changed_since(before, table)) {
      if (!key.ends_with(kKeySuffix)) continue;
      marks_.erase({table, key});
      const auto row = view->catalog.row(table, key);
      if (!row) continue;
      auto check = decode<model::Check>(*row);
      if (!check.ok() || !model::is_in_grace(*check)) continue;
      check->notes.clear();
      marks_.emplace(std::pair(table, key), Mark{now + kGraceLimit, {table, key, encode(*check)}});
    }
  }
  view_ = std::move(view);
}

AgentViewPtr GraceLimit::view_at(MonoTime now) const {
  std::shared_ptr<AgentView> changed;
  for (const auto& [key, mark] : marks_) {
    if (now < mark.ends) continue;
    if (changed == nullptr) changed = std::make_shared<AgentView>(*view_);
    // A higher index could hide the servers' next change from a blocking query.
    const Status removed = changed->catalog.change(mark.removal, view_->catalog.index());
    CHECK(removed.ok(), "a stored check must also be valid without its notes");
  }
  return changed != nullptr ? changed : view_;
}

MonoTime GraceLimit::next_deadline(MonoTime now) const {
  MonoTime next = kNever;
  for (const auto& [key, mark] : marks_)
    if (now < mark.ends) next = std::min(next, mark.ends);
  return next;
}

}  // namespace mesh::agent
