#include "server/membership/reap_duty.h"

#include <utility>

#include "base/telemetry/log.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr Duration kReapInterval = seconds(1);
// Each check visits every member that is down, so each multiple of this adds kReapInterval.
constexpr std::size_t kReapIntervalMembers = 2'000;
constexpr Duration kServerRemovalTimeout = seconds(10);

}  // namespace

ReapDuty::ReapDuty(ServiceParts parts, const MembershipOptions& options, const NodeHealth& health,
                   MembershipDuty& membership)
    : parts_(std::move(parts)),
      options_(options),
      health_(health),
      membership_(membership),
      plan_(options.reap),
      timer_(parts_.loop, [this] { on_timer(); }) {
  if (parts_.metrics == nullptr) return;
  reaped_ = parts_.metrics->counter(
      {"meshd_reaped_hosts_total", "Vanished agents and dead servers that this leader removed."});
  paused_ = parts_.metrics->gauge(
      {"meshd_reaping_paused", "1 while reaping is paused because most hosts are unreachable."});
}

void ReapDuty::on_role() {
  plan_.reset();
  paused_.set(0);
  timer_.stop();
  if (parts_.host.is_leader()) timer_.start_after(kReapInterval);
}

void ReapDuty::on_timer() {
  timer_.start_after(kReapInterval);
  if (!parts_.host.serves()) return;
  const bool was_paused = plan_.paused();
  std::vector<model::NodeId> agents =
      plan_.decide(parts_.loop.now(), parts_.clock.now(), parts_.state(), health_);
  const auto intervals = static_cast<std::int64_t>(1 + plan_.down_count() / kReapIntervalMembers);
  if (agents.empty()) timer_.start_after(kReapInterval * intervals);
  paused_.set(plan_.paused() ? 1 : 0);
  if (plan_.paused() && !was_paused) LOG_WARN("reaping is paused because most hosts are unreachable");
  if (in_flight_) return;
  if (!agents.empty()) return reap(std::move(agents));
  if (plan_.paused()) return;
  if (const model::Server* dead = dead_server_to_remove(membership_.view(), parts_.state(), options_))
    remove_server(*dead);
  if (!in_flight_) prune(plan_.prunable(parts_.loop.now(), parts_.clock.now(), parts_.state()));
}

void ReapDuty::prune(std::vector<model::NodeId> agents) {
  if (agents.empty()) return;
  in_flight_ = true;
  model::Command command = model::make_command(model::ReapCommand{.pruned = agents});
  parts_.propose(std::move(command), [this, hosts = std::move(agents)](const Result<Bytes>& result) {
    finish({}, status_of(result));
    for (const model::NodeId& id : hosts)
      if (is_removed(parts_.state(), id.text()) && status_of(result).ok())
        LOG_INFO("reaped host removed", {"node", parts_.state().member(id)->name}, {"id", id.text()});
  });
}

void ReapDuty::reap(std::vector<model::NodeId> agents) {
  in_flight_ = true;
  model::Command command = model::make_command(model::ReapCommand{agents});
  parts_.propose(std::move(command), [this, hosts = std::move(agents)](const Result<Bytes>& result) {
    finish(hosts, status_of(result));
  });
}

// As in a manual removal, the server leaves the Raft configuration before it loses its membership.
void ReapDuty::remove_server(const model::Server& server) {
  const raft::ServerId id(server.server_id);
  if (!membership_.check_removal(id).ok()) return;
  in_flight_ = true;
  membership_.take_out(id, parts_.loop.now() + kServerRemovalTimeout,
                       [this, node_id = server.node_id](Result<MembershipDuty::Leaving> leaving) {
                         revoke_server(node_id, std::move(leaving));
                       });
}

// Holding `leaving` until the command completes prevents the server from being added to Raft again.
void ReapDuty::revoke_server(const model::NodeId& node_id, Result<MembershipDuty::Leaving> leaving) {
  if (!leaving.ok()) return finish({}, leaving.error());
  model::MemberRevokeCommand body;
  body.node_id = node_id;
  parts_.propose(model::make_command(std::move(body)),
                 [this, node_id, held = std::move(*leaving)](const Result<Bytes>& result) {
                   finish({node_id}, status_of(result));
                 });
}

void ReapDuty::finish(const std::vector<model::NodeId>& hosts, const Status& status) {
  in_flight_ = false;
  if (!status.ok()) {
    LOG_WARN("reaping failed and will be retried", {"why", status.error()});
    return;
  }
  for (const model::NodeId& id : hosts) {
    const model::Member* member = parts_.state().member(id);
    if (member == nullptr || parts_.state().catalog().node(id) != nullptr) continue;
    reaped_.add();
    LOG_INFO("host reaped", {"node", member->name}, {"id", id.text()}, {"kind", enum_text(member->kind)},
             {"membership", std::string_view(member->revoked_at ? "revoked" : "retained")});
  }
}

}  // namespace mesh::server
