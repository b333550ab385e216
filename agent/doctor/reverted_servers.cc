#include "agent/doctor/reverted_servers.h"

#include <algorithm>

#include "agent/doctor/facts.h"
#include "base/telemetry/log.h"
#include "base/text/time_text.h"
#include "model/problems/reverted_servers.h"

namespace mesh::agent::doctor {
namespace {

// Whether `next` cannot have followed `held` in one history. A lost creation looks like a later deletion.
// `is_exact` is false for a cached catalog, whose intentions may be of another index than its other rows.
bool contradicts_catalog(const model::Catalog& next, const model::Catalog& held, bool is_exact) {
  if (next.cluster() == nullptr || held.cluster() == nullptr) return false;
  if (next.cluster()->generation != held.cluster()->generation)  // a restore raises it
    return next.cluster()->generation < held.cluster()->generation;
  if (next.table_hash(model::kTableIntentions) == held.table_hash(model::kTableIntentions)) return false;
  return std::ranges::any_of(next.intentions(), [&](const model::Intention* rule) {
    const model::Intention* known = held.intention(rule->id);
    if (known != nullptr && known->modify_index >= rule->modify_index)
      return known->modify_index > rule->modify_index;
    return is_exact && rule->modify_index <= held.index();
  });
}

}  // namespace

bool is_ahead_of_servers(const AgentView& view) {
  return view.watch_failure && view.watch_failure->code == model::kServersRevertedCode;
}

void RevertedServersCheck::on_view(const AgentViewPtr& view) {
  const AgentViewPtr before = std::exchange(last_, view);
  ahead_ = ahead_ || is_ahead_of_servers(*view);
  if (!view->connected) return;
  const bool reconnected = before != nullptr && !before->connected;
  if (ahead_ || (reconnected && contradicts_catalog(view->catalog, before->catalog, was_connected_))) {
    adopted_at_ = view->made_at;
    LOG_WARN("adopted the catalog of servers that were reverted; later changes are lost, including denials",
             {"index", view->catalog.index()});
  }
  ahead_ = false;
  was_connected_ = true;
}

void RevertedServersCheck::add_facts(DoctorFacts& facts) const {
  if (last_ == nullptr) return;
  Place place{"reverted", "the servers"};
  if (is_ahead_of_servers(*last_)) {
    facts.reverted.push_back(
        fault(std::move(place),
              fmt::format("{}; this host enforces its old intentions and gets no changes",
                          last_->watch_failure->message),
              std::string(model::kRevertedFix)));
  } else if (adopted_at_ && last_->made_at - *adopted_at_ < kRevertNoticePeriod) {
    const WallTime adopted = std::chrono::floor<seconds>(*adopted_at_);
    facts.reverted.push_back(warning(
        std::move(place),
        fmt::format("the servers were reverted to an older copy, and this host has followed them since "
                    "{}; changes made after that copy are lost, including denials",
                    format_time(adopted)),
        fmt::format("review 'meshctl intentions list' and repeat the lost changes, unless the newer data "
                    "was put back; this warning ends at {}",
                    format_time(adopted + kRevertNoticePeriod))));
  }
}

}  // namespace mesh::agent::doctor
