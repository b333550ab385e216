#include "server/kv/session_service.h"

#include <algorithm>
#include <utility>

#include "base/telemetry/log.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kRenewMax{.size_max = 64 * 1024};  // a sibling's request includes ACL rules
// A disconnected holder needs up to that long to hear of it, and a semaphore has no lock delay to cover the difference.
constexpr Duration kSessionSilenceMin = seconds(10);

}  // namespace

SessionService::SessionService(ServiceParts parts, Duration silence_timeout, const HealthDuty::Addresses& failed_members)
    : parts_(std::move(parts)),
      timers_(std::max(silence_timeout, kSessionSilenceMin)),
      failed_members_(failed_members),
      pauses_(parts_.loop),
      timer_(parts_.loop, [this] { look(); }),
      probe_timer_(parts_.loop, [this] { probe_silent_nodes(); }) {
  if (parts_.metrics == nullptr) return;
  sessions_ = parts_.metrics->gauge({"meshd_sessions", "Sessions in this server's state"});
  expired_ = parts_.metrics->counter({"meshd_sessions_expired_total", "Sessions that this leader invalidated because their TTL expired"});
}

void SessionService::serve(RpcService& rpc) {
  rpc.add<model::SessionRenewRequest>({model::kSessionRenewPath, {Wish::ReadCatalog, Freshness::Current},
                                       retry_safe, rpc.leader(), kRenewMax},
                                      this, &SessionService::renew);
}

Result<model::SessionRenewResponse> SessionService::renew(Request<model::SessionRenewRequest>& request) {
  const model::SessionRenewRequest& asked = request.message;
  const State& state = parts_.state();
  const MonoTime now = parts_.loop.now();
  if (!leads_) return error(Code::Unavailable, "this server is no longer the leader");
  const model::Session* session = state.sessions().find(asked.id);
  if (session == nullptr) return error(Code::NotFound, "Session id '{}' not found", asked.id);
  MESH_TRY_STATUS(request.caller.rights.require(need_of(state, *session, model::AclAccess::Write)));
  if (!timers_.renew(now, *session)) return error(Code::Unavailable, "session {} has expired and is being invalidated", asked.id);
  model::SessionRenewResponse response;
  response.session = *session;
  if (const model::Node* node = state.catalog().node(session->node_id)) response.session.node = node->name;
  return response;
}

void SessionService::on_role() {
  const bool leads = parts_.host.is_leader();
  const std::uint64_t term = parts_.host.core().term().value();
  if (leads == leads_ && term == term_) return;
  leads_ = leads;
  term_ = term;
  begin();
}

void SessionService::on_loaded() {
  sessions_.set(static_cast<double>(parts_.state().sessions().size()));
  begin();
}

void SessionService::begin() {
  if (leads_) timers_.lead(parts_.loop.now(), parts_.state());
  else timers_.stop();
  schedule();
}

void SessionService::schedule() {
  if (timers_.next_deadline() > parts_.loop.now()) excused_until_ = kNever;
  timer_.start_at(timers_.next_deadline());
  pauses_.set_active(leads_ && parts_.state().sessions().size() != 0);
  if (timers_.has_silent() && probe_timer_.deadline() == kNever) probe_timer_.start_after(kProbeInterval);
}

void SessionService::probe_silent_nodes() {
  const MonoTime now = parts_.loop.now();
  for (const auto& [node, probe] : std::exchange(probes_, {}))
    if (leads_ && probe.was_reset()) timers_.on_agent_gone(now, node, parts_.state());
  for (const Bytes& id : timers_.silent_for(now, kProbeAfter)) {
    const model::Session* session = parts_.state().sessions().find(id);
    const auto member = session == nullptr ? failed_members_.end() : failed_members_.find(session->node_id.text());
    if (member == failed_members_.end() || probes_.size() == kProbesMax) continue;
    probes_.try_emplace(session->node_id, member->second);
  }
  if (!timers_.has_silent()) probes_.clear();
  probe_timer_.stop();
  schedule();
}

void SessionService::on_changes(const model::ChangeSet& changes) {
  sessions_.set(static_cast<double>(parts_.state().sessions().size()));
  if (!leads_) return;
  timers_.on_changes(parts_.loop.now(), changes, parts_.state());
  schedule();
}

void SessionService::look() {
  const MonoTime now = parts_.loop.now();
  // A sole server remains the leader through a pause, in which it could receive no renewals.
  const MonoTime from = pauses_.resumed_at() + net::kPauseGrace;
  excused_until_ = now < from ? std::min(excused_until_, now + kSilenceTimeout) : kNever;
  if (now < std::min(from, excused_until_)) return timer_.start_at(std::min(from, excused_until_));
  std::optional<model::SessionEndCommand> command = timers_.due(now, parts_.state());
  if (!command) return timer_.start_at(timers_.next_deadline());
  std::size_t ended = 0;
  for (const std::string& id : command->ids) {
    const model::Session* session = parts_.state().sessions().find(id);
    if (timers_.ends_by_silence(now, id)) {
      LOG_INFO("invalidating the session of a failed node", {"session", id}, {"name", session->name}, {"node", session->node_id.text()});
      continue;
    }
    ++ended;
    LOG_INFO("session TTL expired", {"session", id}, {"name", session->name}, {"ttl", session->ttl});
  }
  parts_.propose(model::make_command(std::move(*command)), [this, ended, term = term_](Result<Bytes> result) {
    if (leads_ && term == term_) on_result(status_of(result), ended);
  });
}

void SessionService::on_result(const Status& status, std::size_t ended) {
  timers_.settled(status.ok() ? MonoTime{} : parts_.loop.now() + kRetry);
  if (status.ok()) expired_.add(ended);
  else LOG_WARN("failed to invalidate expired sessions; retrying", {"why", status.error()});
  timer_.start_at(timers_.next_deadline());
}

}  // namespace mesh::server
