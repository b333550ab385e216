#include "server/traffic/canary_duty.h"

#include <algorithm>
#include <utility>

#include "base/clock.h"
#include "base/telemetry/log.h"
#include "model/acl/permit.h"
#include "model/names.h"
#include "server/rpc/policy_change.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kReportMax{.size_max = 1 << 20, .memory_max = 16 << 20};
constexpr DecodeLimits kCanaryRequestMax{.size_max = 16 << 10};
constexpr std::size_t kCanaryUserBytesMax = 256;

bool moves(const model::ConfigEntry& splitter) { return splitter.canary && (!splitter.canary_status || splitter.canary_status->state == model::CanaryState::Running); }

Result<Caller> authorize_canary_request(const State& state, const net::RpcPeer& peer, const model::CanaryRequest& request) {
  MESH_TRY(caller, authorized(state, peer, request.token, Wish::ReadCatalog));
  const auto access = request.action == model::CanaryAction::None ? model::AclAccess::Read : model::AclAccess::Write;
  MESH_TRY_STATUS(caller.rights.require(model::need_of(model::ConfigKind::ServiceSplitter, request.service, access)));
  return caller;
}

model::Command canary_status_command(const model::ConfigEntry& splitter, model::CanaryStatus status) {
  model::ConfigPutCommand body;
  body.entry = splitter;
  body.entry.canary_status = std::move(status);
  body.cas = true;
  body.index = splitter.modify_index;
  return model::make_command(std::move(body));
}

Error canary_changed_error(const model::CanaryRequest& request) {
  return error(Code::Conflict, "cannot {0} the canary of {1}: it has changed in the meantime; check 'meshctl canary status {1}'",
               enum_text(request.action), request.service);
}

}  // namespace

CanaryDuty::CanaryDuty(ServiceParts parts) : parts_(std::move(parts)), timer_(parts_.loop, [this] { look(); }) {
  if (parts_.metrics == nullptr) return;
  changes_ = parts_.metrics->counters({.name = "meshd_canary_changes_total",
                                       .help = "Canary steps taken by this leader, by state: running (advanced to the next weight), done or rolled-back.",
                                       .labels = {"service", "state"}});
}

// ---- what agents count

void CanaryDuty::serve(RpcService& rpc) {
  // A repeated report would count twice.
  rpc.add<model::CanaryReport>(
      {model::kCanaryReportPath, Wish::ReportTraffic, retry_unsafe, rpc.leader(), kReportMax},
      this, &CanaryDuty::take);
  // A promotion carries an index, and the other actions are idempotent.
  rpc.add<model::CanaryRequest>(
      {model::kCanaryControlPath, {authorize_canary_request, Freshness::Current}, retry_safe, rpc.leader(), kCanaryRequestMax},
      this, &CanaryDuty::control);
}

Status CanaryDuty::take(const Request<model::CanaryReport>& request) {
  const model::CanaryReport& report = request.message;
  if (report.counts.size() > model::kCanariesToldMax) return error(Code::Invalid, "too many canaries in one report ({}, limit {})", report.counts.size(), model::kCanariesToldMax);
  for (const model::CanaryCounts& counts : report.counts) {
    const auto step = steps_.find(model::fold_name(counts.service));
    if (step == steps_.end() || (counts.index != step->second.counts.index && counts.index != step->second.step_before)) continue;
    for (model::CanaryCounts* to : {&step->second.counts, &step->second.recent}) {
      add_counts(to->canary, counts.canary);
      add_counts(to->others, counts.others);
    }
  }
  return {};
}

// ---- progress and manual actions

void CanaryDuty::control(Request<model::CanaryRequest>& request, net::RpcReply reply) {
  model::CanaryRequest& message = request.message;
  if (message.action == model::CanaryAction::None) return reply.finish(encoded_progress(message.service));
  if (message.by.size() > kCanaryUserBytesMax)
    return reply.finish(error(Code::Invalid, "the caller's name has {} bytes; the limit is {}", message.by.size(), kCanaryUserBytesMax));
  if (message.action == model::CanaryAction::Pause && !cluster_supports(parts_.state(), model::kCanaryPauseLevel))
    return reply.finish(error(Code::Unsupported, "pausing a canary needs command level {}; upgrade every server first", model::kCanaryPauseLevel));
  message.by = change_author(parts_.state(), request.caller, parts_.node_id, message.by);
  apply_action(std::move(message), kActionAttempts, std::move(reply));
}

void CanaryDuty::apply_action(model::CanaryRequest request, int attempts_left, net::RpcReply reply) {
  const auto found = splitter_with_canary(request.service);
  if (!found.ok()) return reply.finish(found.error());
  const model::ConfigEntry& splitter = **found;
  if (attempts_left == 0 || (request.cas && *request.cas != splitter.modify_index)) return reply.finish(canary_changed_error(request));
  auto status = controlled_status(model::with_defaults(*splitter.canary), splitter.canary_status, request, wall_now());
  if (!status.ok()) return reply.finish(status.error());
  if (splitter.canary_status == *status) return reply.finish(encoded_progress(request.service));
  const model::CanaryState state = status->state;
  model::Command command = canary_status_command(splitter, std::move(*status));
  command.by = request.by;
  parts_.propose(std::move(command), [this, state, attempts_left, name = splitter.name, request = std::move(request),
                                      reply = std::move(reply)](const Result<Bytes>& result) mutable {
    if (const Status done = status_of(result); !done.ok()) return reply.finish(done.error());
    const auto applied = decode<model::CommandResult>(*result);
    if (!applied.ok() || !applied->applied) return apply_action(std::move(request), attempts_left - 1, std::move(reply));
    if (request.action == model::CanaryAction::Promote || request.action == model::CanaryAction::Abort) changes_.with({name, enum_text(state)}).add();
    LOG_INFO("canary changed manually", {"service", name}, {"action", enum_text(request.action)}, {"by", request.by});
    reply.finish(encoded_progress(name));
  });
}

Result<const model::ConfigEntry*> CanaryDuty::splitter_with_canary(const std::string& service) const {
  const model::ConfigEntry* splitter = parts_.state().catalog().config_entry(model::ConfigKind::ServiceSplitter, service);
  if (splitter != nullptr && splitter->canary) return splitter;
  return error(Code::NotFound, "{} has no canary; add one to its service-splitter", service);
}

Result<Bytes> CanaryDuty::encoded_progress(const std::string& service) const {
  MESH_TRY(splitter, splitter_with_canary(service));
  model::CanaryProgress progress = model::stored_progress(*splitter);
  if (!splitter->canary_status || !moves(*splitter)) return encode(progress);
  const auto found = steps_.find(model::fold_name(service));
  const bool followed = found != steps_.end() && found->second.counts.index == splitter->modify_index;
  const model::CanaryCounts counts = followed ? found->second.counts : model::CanaryCounts{};
  const Duration since = followed ? parts_.loop.now() - found->second.began : Duration{};
  const model::Canary plan = model::with_defaults(*splitter->canary);
  const CanaryDecision decision = model::is_paused(*splitter->canary_status) ? judge_paused(plan, counts) : judge_canary(plan, counts, since);
  if (decision.verdict == CanaryVerdict::Wait) progress.waiting_for = decision.reason;
  progress.canary = figures_of(counts.canary);
  progress.baseline = figures_of(counts.others);
  return encode(progress);
}

// ---- which there are

void CanaryDuty::on_role() {
  const bool leads = parts_.host.is_leader();
  const std::uint64_t term = parts_.host.core().term().value();
  if (leads == leads_ && term == term_) return;
  leads_ = leads;
  term_ = term;
  proposing_ = false;
  steps_.clear();
  find_canaries();
}

void CanaryDuty::on_changes(const model::ChangeSet& changes) {
  if (!leads_) return;
  for (const model::RowChange& row : changes.rows)
    if (row.table_id == model::kTableConfig && row.key.starts_with(model::config_key(model::ConfigKind::ServiceSplitter, {})))
      follow(model::config_key_name(row.key));
}

void CanaryDuty::find_canaries() {
  if (!leads_) {
    steps_.clear();
    return timer_.stop();
  }
  const model::Catalog& catalog = parts_.state().catalog();
  std::erase_if(steps_, [&](const auto& step) { return catalog.config_entry(model::ConfigKind::ServiceSplitter, step.first) == nullptr; });
  if (steps_.empty()) timer_.stop();
  for (const model::ConfigEntry* splitter : catalog.config_entries(model::ConfigKind::ServiceSplitter)) follow(model::fold_name(splitter->name));
}

void CanaryDuty::follow(const std::string& service) {
  const model::ConfigEntry* splitter = parts_.state().catalog().config_entry(model::ConfigKind::ServiceSplitter, service);
  if (splitter == nullptr || !moves(*splitter)) {
    steps_.erase(service);
  } else if (Step& step = steps_[service]; step.counts.index != splitter->modify_index) {
    step = {.began = parts_.loop.now(), .step_before = step.counts.index, .counts = {.index = splitter->modify_index}};
  }
  if (steps_.empty()) timer_.stop();
  else if (timer_.deadline() == kNever) timer_.start_after(Duration{});
}

// ---- what becomes of them

void CanaryDuty::look() {
  timer_.start_after(kLook);
  for (auto& [service, step] : steps_) consider(service, step);
}

void CanaryDuty::consider(const std::string& service, Step& step) {
  const model::ConfigEntry* splitter = parts_.state().catalog().config_entry(model::ConfigKind::ServiceSplitter, service);
  if (proposing_ || splitter == nullptr || parts_.loop.now() < step.not_before) return;
  if (const CanaryDecision decision = decide(*splitter, step); decision.verdict != CanaryVerdict::Wait) move(*splitter, decision);
}

CanaryDecision CanaryDuty::decide(const model::ConfigEntry& splitter, Step& step) const {
  if (!splitter.canary_status) return {CanaryVerdict::Advance, std::string(model::kCanaryStarted)};
  const model::Canary plan = model::with_defaults(*splitter.canary);
  const Duration since = parts_.loop.now() - step.began;
  if (parts_.loop.now() - step.recent_since > kRecent) {
    step.recent = {};
    step.recent_since = parts_.loop.now();
  }
  if (CanaryDecision now = judge_errors(plan, step.recent); now.verdict != CanaryVerdict::Wait) return now;
  if (model::is_paused(*splitter.canary_status)) return judge_paused(plan, step.counts);
  CanaryDecision decision = judge_canary(plan, step.counts, since);
  if (decision.verdict == CanaryVerdict::Wait && since >= plan.interval && !std::exchange(step.told, true))
    LOG_INFO("canary step delayed", {"service", splitter.name}, {"weight", splitter.canary_status->weight}, {"why", "waiting for " + decision.reason});
  return decision;
}

void CanaryDuty::move(const model::ConfigEntry& splitter, const CanaryDecision& decision) {
  model::Command command = canary_status_command(
      splitter, next_status(model::with_defaults(*splitter.canary), splitter.canary_status.value_or(model::CanaryStatus{}), decision, wall_now()));
  model::ConfigEntry next = command.config_put()->entry;
  proposing_ = true;
  parts_.propose(std::move(command), [this, term = term_, entry = std::move(next)](const Result<Bytes>& result) {
    if (leads_ && term == term_) written(entry, result);
  });
}

// The others go on.
void CanaryDuty::retry_later(const std::string& service) {
  if (const auto step = steps_.find(service); step != steps_.end()) step->second.not_before = parts_.loop.now() + kRetry;
}

void CanaryDuty::written(const model::ConfigEntry& splitter, const Result<Bytes>& result) {
  proposing_ = false;
  if (const Status done = status_of(result); !done.ok()) {
    LOG_WARN("failed to write the next canary step", {"service", splitter.name}, {"why", done.error()});
    return retry_later(model::fold_name(splitter.name));
  }
  timer_.start_after(Duration{});  // others wait
  const auto applied = decode<model::CommandResult>(*result);
  if (!applied.ok() || !applied->applied) return;  // somebody else has written the splitter
  const model::CanaryStatus& status = *splitter.canary_status;
  const std::string& reason = status.history.back().reason;
  const std::string& name = splitter.canary->service_subset.empty() ? splitter.canary->service : splitter.canary->service_subset;
  changes_.with({splitter.name, enum_text(status.state)}).add();
  if (status.state == model::CanaryState::RolledBack) LOG_WARN("a canary was rolled back", {"service", splitter.name}, {"canary", name}, {"why", reason});
  else LOG_INFO("canary weight changed", {"service", splitter.name}, {"canary", name}, {"weight", status.weight}, {"state", enum_text(status.state)}, {"why", reason});
}

}  // namespace mesh::server
