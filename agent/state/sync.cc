#include "agent/state/sync.h"

#include <algorithm>
#include <map>
#include <set>

#include "agent/claims/conflict_check.h"
#include "agent/claims/file_claims.h"
#include "base/mutant.h"
#include "model/acl/address_claims.h"
#include "model/catalog/address_index.h"
#include "model/service/udp_ports.h"

namespace mesh::agent {
namespace {

template <class Row>
bool same_row(const Row& wanted, const Row& present) {
  Row bare = present;
  if constexpr (std::is_same_v<Row, model::ServiceInstance>) bare.mesh_address = 0;
  bare.create_index = 0;
  bare.modify_index = 0;
  return bare == wanted;
}

model::ServiceInstance wanted_instance(const model::ServiceInstance& local, const model::ServiceInstance* present) {
  model::ServiceInstance wanted = model::without_host_settings(local);
  if (wanted.enable_tag_override && present != nullptr) wanted.tags = present->tags;
  return wanted;
}

// The servers drop ServiceProxy::json in a mixed cluster; writing it again would never end.
bool same_instance(const model::ServiceInstance& wanted, const model::ServiceInstance& present) {
  if (wanted.proxy->json.empty() || !present.proxy->json.empty()) return same_row(wanted, present);
  model::ServiceInstance trimmed = wanted;
  trimmed.proxy.edit().json.clear();
  return same_row(trimmed, present);
}

enum class Difference : std::uint8_t { None, Output, Result, Definition };

// Only changes of output can wait. A check starts as critical, so its first failure changes nothing else, yet
// operators need the reason immediately. An alias check is not periodic: a new output is a new reason, such as
// why a sidecar's port did not open.
Difference difference_of(const model::Check& wanted, const model::Check* present) {
  if (present == nullptr) return Difference::Definition;
  model::Check same = *present;
  same.status = wanted.status;
  same.output = wanted.output;
  if (!same_row(wanted, same)) return Difference::Definition;
  if (wanted.status != present->status) return Difference::Result;
  if (wanted.output == present->output) return Difference::None;
  const bool has_new_reason = present->output.empty() || wanted.type == "alias";
  return has_new_reason && wanted.status != model::CheckStatus::Passing ? Difference::Result : Difference::Output;
}

Difference difference_of(const LocalCheck* check, const model::Catalog& catalog) {
  return check == nullptr ? Difference::Definition : difference_of(check->row, catalog.check(check->row.node_id, check->row.check_id));
}

// Rows before `from` are compared, but left for the next sweep.
class Differ {
 public:
  Differ(const LocalState& local, const model::Catalog& catalog, std::uint64_t synced, SyncCursor from = {})
      : local_(local), catalog_(catalog), synced_(synced), from_(std::move(from)) {}

  // Withdrawals are answered first, and alone: what is still local after that was registered anew.
  SyncPlan run() {
    if (const model::Node* own = catalog_.node(local_.node().id); own != nullptr && !own->withdrawn.empty()) {
      for (const auto& [id, since] : own->withdrawn)
        if (plan_.removals.size() < kSyncRemovalsMax) remove(id, {});
      plan_.complete = false;
      return std::move(plan_);
    }
    compare_node();
    compare_services(find_displaced());
    compare_checks();
    find_removals();
    return std::move(plan_);
  }

  // REQUIRES that the checks exist, and that nothing else differs.
  SyncPlan run(const std::set<std::string, model::NameLess>& check_ids) {
    for (auto id = check_ids.begin(); id != check_ids.end() && plan_.complete; ++id)
      if (takes(Part::Checks, *id)) add_check(local_.checks().find(*id)->row);
    return std::move(plan_);
  }

  // Fills the room that is left in `plan` with the outputs that are due.
  SyncPlan with_outputs(SyncPlan plan, OutputSchedule& outputs, MonoTime now) {
    if (!plan.complete || outputs.first_due() > now) return plan;
    plan_ = std::move(plan);
    if (plan_.registration) bytes_ = encode(*plan_.registration).size();
    while (!full()) {
      const std::optional<std::string> id = outputs.take_due(now);
      if (!id) break;
      const LocalCheck* check = local_.checks().find(*id);
      if (difference_of(check, catalog_) == Difference::Output) add_check(check->row);
    }
    return std::move(plan_);
  }

 private:
  using Part = SyncCursor::Part;

  model::RegisterCommand& registration() {
    if (!plan_.registration) {
      plan_.registration.emplace();
      plan_.registration->node = local_.node();
    }
    return *plan_.registration;
  }

  [[nodiscard]] bool full() const {
    if (!plan_.registration) return false;
    const std::size_t objects = plan_.registration->services.size() + plan_.registration->checks.size();
    return objects >= kSyncObjectsMax || bytes_ >= kSyncBytesMax;
  }

  // Whether a row that differs belongs in this round. REQUIRES calls in the order of the sweep.
  [[nodiscard]] bool takes(Part part, const std::string& id) {
    if (part < from_.part || (part == from_.part && model::NameLess()(id, from_.id))) return false;
    if (plan_.complete && full()) {
      plan_.complete = false;
      plan_.rest = {.part = part, .id = id};
    }
    return plan_.complete;
  }

  void compare_node() {
    const model::Node* present = catalog_.node(local_.node().id);
    if (present != nullptr && same_row(local_.node(), *present)) return;
    registration();
    plan_.results_only = false;
  }

  // Also fills conflicts_.
  std::set<std::string_view> find_displaced() {
    const FileClaims files(local_, catalog_);
    std::set<std::string_view> displaced;
    for (const auto& [id, service] : local_.services()) {
      if (service.draining || !files.displaces(service)) continue;
      displaced.insert(service.instance.id);
      const model::Check check = conflict_check_of(local_.node().id, service.instance);
      if (!local_.checks().contains(check.check_id)) conflicts_.emplace(check.check_id, check);
    }
    return displaced;
  }

  void compare_services(const std::set<std::string_view>& displaced) {
    for (const auto& [id, service] : local_.services()) {
      if (!plan_.complete) return;
      if (service.draining) continue;
      const model::ServiceInstance* present = catalog_.instance(local_.node().id, id);
      model::ServiceInstance wanted = wanted_instance(service.instance, service.revision > synced_ ? nullptr : present);
      if (displaced.contains(service.instance.id)) {  // or capture could send the winner's callers to it
        wanted.port = 0;
        wanted.ports.clear();
        std::erase_if(wanted.tagged_addresses, [](const auto& tag) { return model::is_udp_tag(tag.first); });
      }
      if (service.lists_sidecar()) {
        const model::ServiceInstance& sidecar = *service.sidecar;
        wanted.tagged_addresses[std::string(model::kDirectAddressTag)] = {
            .address = sidecar.address.empty() ? local_.node().address : sidecar.address, .port = sidecar.port};
      }
      wanted.tagged_addresses.erase(std::string(model::kHostAddressTag));  // a registration cannot set it
      if (std::string ip = local_.host_address(wanted.address, present); !ip.empty() && !service.claims.remote_only)
        wanted.tagged_addresses[std::string(model::kHostAddressTag)] = {.address = std::move(ip), .port = wanted.port};
      tag_secondary_addresses(service, present, wanted);
      compare_instance(service, std::move(wanted), present);
      if (!service.lists_sidecar()) continue;
      compare_instance(service, service.sidecar_row(), catalog_.instance(local_.node().id, service.sidecar->id));
    }
  }

  // Until the agent has looked, as after a restart, the catalog's row has the last result.
  void tag_secondary_addresses(const LocalService& service, const model::ServiceInstance* present, model::ServiceInstance& wanted) const {
    auto& tags = wanted.tagged_addresses;
    const auto is_found = [](const auto& tag) { return model::is_secondary_tag(tag.first) || tag.first.starts_with(model::kPortRangeTag); };
    std::erase_if(tags, is_found);  // a registration cannot set them
    if (!service.tracks_addresses()) return;
    if (const auto found = local_.found_addresses()->find(wanted.id); found != local_.found_addresses()->end()) {
      std::size_t number = 0;
      for (const net::Address& at : found->second.secondary)
        tags[fmt::format("{}{}", model::kSecondaryAddressTag, ++number)] = {.address = at.ip.to_string(), .port = at.port};
      for (const model::PortRange& range : found->second.ranges)
        tags[fmt::format("{}{}", model::kPortRangeTag, range.to_string())] = {.address = wanted.address, .port = wanted.port};
    } else if (present != nullptr && present->owner == model::Owner::Agent) {
      for (const auto& tag : present->tagged_addresses)
        if (is_found(tag)) tags.insert(tag);
    }
  }

  void compare_instance(const LocalService& service, model::ServiceInstance wanted, const model::ServiceInstance* present) {
    if (service.source == Source::Api) model::disclaim_external_address(local_.node(), wanted);
    if (present != nullptr && same_instance(wanted, *present)) return;
    plan_.results_only = false;
    if (!takes(Part::Services, service.instance.id)) {
      if (present == nullptr || present->name != wanted.name) unlisted_.insert(wanted.id);
      return;
    }
    bytes_ += encode(wanted).size();
    registration().services.push_back(wanted);
    plan_.adds_instance = plan_.adds_instance || present == nullptr;
  }

  void compare_checks() {
    for (const auto& [id, check] : local_.checks()) {
      const Difference difference = difference_of(&check, catalog_);
      if (difference == Difference::Output) plan_.stale_outputs.push_back(id);
      if (difference == Difference::Definition) plan_.results_only = false;
      if (difference == Difference::Result) plan_.new_results.push_back(id);
      if (difference >= Difference::Result) offer_check(Part::Checks, check.row);
    }
    for (const auto& [id, check] : conflicts_) {
      if (difference_of(check, catalog_.check(local_.node().id, id)) == Difference::None) continue;
      plan_.results_only = false;
      offer_check(Part::Conflicts, check);
    }
  }

  void offer_check(Part part, const model::Check& wanted) {
    if (!unlisted_.contains(wanted.service_id) && takes(part, wanted.check_id)) add_check(wanted);
  }

  void add_check(const model::Check& wanted) {
    bytes_ += encode(wanted).size();
    registration().checks.push_back(wanted);
  }

  [[nodiscard]] bool is_given_up(const model::ServiceInstance* present) const {
    return present != nullptr && present->owner == model::Owner::Agent && local_.find_instance(present->id) == nullptr;
  }

  // The checks of a removed instance go with it, so they are no removals of their own.
  void find_removals() {
    if (MESH_MUTANT(SyncForgetsRemovals)) return;
    for (const model::ServiceInstance* present : catalog_.instances_on(local_.node().id)) {
      if (!is_given_up(present)) continue;
      if (plan_.removals.size() < kSyncRemovalsMax) remove(present->id, {});
    }
    for (const model::Check* present : catalog_.checks_on(local_.node().id)) {
      const bool keep = present->check_id == model::kSerfHealth || present->owner != model::Owner::Agent || local_.checks().contains(present->check_id) ||
                        conflicts_.contains(present->check_id);
      const bool goes_along = is_given_up(catalog_.instance(local_.node().id, present->service_id));
      if (!keep && !goes_along && plan_.removals.size() < kSyncRemovalsMax) remove({}, present->check_id);
    }
  }

  void remove(std::string service_id, std::string check_id) {
    model::DeregisterCommand removal;
    removal.node = local_.node().id.text();
    removal.service_id = std::move(service_id);
    removal.check_id = std::move(check_id);
    plan_.removals.push_back(std::move(removal));
    plan_.results_only = false;
  }

  const LocalState& local_;
  const model::Catalog& catalog_;
  const std::uint64_t synced_;
  const SyncCursor from_;
  std::set<std::string, model::NameLess> unlisted_;  // new or renamed instances that this round omits; their checks must wait
  std::map<std::string, model::Check, model::NameLess> conflicts_;  // by check ID
  SyncPlan plan_;
  std::size_t bytes_ = 0;  // of the rows in the registration
};

// Most versions come by a heartbeat, or by a change of another node.
bool has_same_rows(const model::Catalog& before, const model::Catalog& now, const model::NodeId& node) {
  if (now.index() <= before.index()) return now.hash() == before.hash();
  if (now.acl_mode() != before.acl_mode()) return false;  // see FileClaims
  return now.node_index(node) == before.node_index(node) && now.node_checks_index(node) == before.node_checks_index(node);
}

std::string first_id_in(const SyncPlan& plan) {
  if (!plan.removals.empty()) return plan.removals.front().service_id + plan.removals.front().check_id;  // one is empty
  if (!plan.registration->services.empty()) return plan.registration->services.front().id;
  return plan.registration->checks.empty() ? plan.registration->node.name : plan.registration->checks.front().check_id;
}

std::vector<model::Command> commands_of(SyncPlan plan) {
  std::vector<model::Command> commands;
  for (auto& removal : plan.removals) commands.push_back(model::make_command(std::move(removal)));
  if (plan.registration) commands.push_back(model::make_command(std::move(*plan.registration)));
  return commands;
}

}  // namespace

SyncPlan diff(const LocalState& local, const model::Catalog& catalog, std::uint64_t synced) { return Differ(local, catalog, synced).run(); }

std::vector<model::Command> Sync::on_local(MonoTime now, LocalState local) {
  const LocalState before = std::exchange(local_, std::move(local));
  if (!catalog_) return {};
  bool is_news = before.definition_revision() != local_.definition_revision() || !before.services().same_version(local_.services());
  compares_all_ = compares_all_ || is_news;
  local_.checks().each_difference(before.checks(), [&](const std::string& id, const LocalCheck*, const LocalCheck* check) {
    if (check == nullptr) budget_.forget(id);
    is_news = note_check(now, id) || is_news;
  });
  return state_ == State::Resting || (state_ == State::Delayed && is_news) ? compare(now) : std::vector<model::Command>();
}

std::vector<model::Command> Sync::on_replica(MonoTime now, model::Catalog catalog) {
  const std::optional<model::Catalog> before = std::exchange(catalog_, std::move(catalog));
  const bool is_news = before && note_replica(now, *before);
  const bool settled = state_ == State::Settling && catalog_->index() >= written_index_;
  const bool servers_back = state_ == State::Backoff && catalog_->index() > failed_index_ && last_error_->code == Code::Unavailable;
  const bool rests = (state_ == State::Resting || state_ == State::Delayed) && is_news && !MESH_MUTANT(SyncRestsForEver);
  if (state_ == State::Waiting || rests || settled || servers_back) return compare(now);
  return {};
}

std::vector<model::Command> Sync::on_done(MonoTime now, Result<std::uint64_t> index) {
  CHECK(state_ == State::Writing && outstanding_ > 0, "an answer that nobody waits for");
  --outstanding_;
  if (index.ok()) written_index_ = std::max(written_index_, index.value());
  else round_error_ = std::move(index).error();
  if (outstanding_ > 0) return {};
  if (round_error_) {
    back_off(now, *std::exchange(round_error_, std::nullopt));
    return {};
  }
  state_ = State::Settling;
  deadline_ = now + kSyncSettleMax;
  if (catalog_->index() >= written_index_) return compare(now);
  return {};
}

std::vector<model::Command> Sync::on_tick(MonoTime now) {
  if (now < deadline_) return {};
  deadline_ = kNever;
  if (state_ == State::Settling) {
    back_off(now, error(Code::Unavailable, "write {} has not reached the catalog replica after {} s", written_index_,
                        duration_cast<seconds>(kSyncSettleMax).count()));
    return {};
  }
  if (state_ == State::Backoff || state_ == State::Resting || state_ == State::Delayed) return compare(now);
  return {};
}

// The check has changed here or in the replica. False if that cannot affect a round. REQUIRES catalog_.
bool Sync::note_check(MonoTime now, const std::string& check_id) {
  const LocalCheck* check = local_.checks().find(check_id);
  const Difference difference = difference_of(check, *catalog_);
  if (difference == Difference::Output) outputs_.add(now, check->row, *catalog_);
  else outputs_.remove(check_id);
  if (difference == Difference::Result) pending_.insert(check_id);
  if (difference == Difference::Definition) {
    pending_.erase(check_id);
    compares_all_ = true;
  }
  return difference == Difference::Definition || pending_.contains(check_id);
}

// Returns whether this node's rows may have changed.
bool Sync::note_replica(MonoTime now, const model::Catalog& before) {
  const model::NodeId& node = local_.node().id;
  if (has_same_rows(before, *catalog_, node)) return false;
  if (catalog_->index() <= before.index() || catalog_->acl_mode() != before.acl_mode() || catalog_->node_index(node) != before.node_index(node)) {
    compares_all_ = true;
    return true;
  }
  const Bytes prefix = model::key_on_node(node, {});
  for (const Bytes& key : catalog_->keys_changed_since(before, model::kTableChecks))
    if (key.starts_with(prefix)) note_check(now, key.substr(prefix.size()));
  return true;
}

SyncPlan Sync::make_plan(MonoTime now) {
  std::erase_if(pending_, [this](const std::string& id) { return difference_of(local_.checks().find(id), *catalog_) < Difference::Result; });
  SyncPlan plan = plan_from_cursor(now);
  if (!plan.empty() || cursor_.part == SyncCursor::Part::Start) return plan;
  cursor_ = {};  // the rest of the sweep no longer differs
  written_revision_ = sweep_revision_;
  return plan_from_cursor(now);
}

SyncPlan Sync::plan_from_cursor(MonoTime now) {
  Differ differ(local_, *catalog_, synced_revision_, cursor_);
  if (!compares_all_) return differ.run(pending_);
  SyncPlan plan = differ.run();
  for (const std::string& id : plan.stale_outputs) outputs_.add(now, local_.checks().find(id)->row, *catalog_);
  compares_all_ = !plan.results_only;
  pending_.insert(plan.new_results.begin(), plan.new_results.end());
  return plan;
}

// REQUIRES catalog_. Starts a round if something differs.
std::vector<model::Command> Sync::compare(MonoTime now) {
  SyncPlan plan = make_plan(now);
  // A check that changes all the time leaves no moment of agreement, and must not hold up other clients.
  if (plan.empty() || (state_ == State::Settling && plan.results_only)) {
    synced_revision_ = plan.empty() ? local_.revision() : std::max(synced_revision_, written_revision_);
    backoff_.reset();
    last_error_.reset();
  }
  if (plan.empty()) deadline_ = outputs_at_;
  else if (state_ == State::Backoff) deadline_ = now;  // the first attempt has paid
  else deadline_ = budget_.admit(now, plan, pending_, catalog_->node_count());
  if (!plan.empty() && now < deadline_) {
    if (state_ != State::Delayed) delays_ = {delays_.total + 1, first_id_in(plan)};
    state_ = State::Delayed;
    return {};
  }
  if (now >= deadline_) plan = Differ(local_, *catalog_, synced_revision_).with_outputs(std::move(plan), outputs_, now);
  if (!plan.empty()) return start_round(now, std::move(plan));
  state_ = State::Resting;
  deadline_ = std::max(outputs_at_, outputs_.first_due());
  return {};
}

std::vector<model::Command> Sync::start_round(MonoTime now, SyncPlan plan) {
  state_ = State::Writing;
  deadline_ = kNever;
  outputs_at_ = now + outputs_.draw_interval(*catalog_);
  if (cursor_.part == SyncCursor::Part::Start) sweep_revision_ = local_.revision();
  written_revision_ = plan.complete ? sweep_revision_ : 0;
  cursor_ = plan.rest;
  auto commands = commands_of(std::move(plan));
  outstanding_ = commands.size();
  return commands;
}

void Sync::back_off(MonoTime now, Error why) {
  last_error_ = std::move(why);
  state_ = State::Backoff;
  compares_all_ = true;  // finds the outputs that the round carried
  cursor_ = {};
  failed_index_ = catalog_->index();
  deadline_ = now + backoff_.next_jittered(rng_);
}

}  // namespace mesh::agent
