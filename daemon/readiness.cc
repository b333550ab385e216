#include "daemon/readiness.h"

#include "base/clock.h"
#include "daemon/agent_services.h"

namespace mesh::daemon {
namespace {

Error waiting_for(std::string_view what) {
  return error(Code::Unavailable, "waiting for {}; run 'meshctl doctor' for details", what);
}

Status check_data_plane_ready(const AgentServices& mesh, Duration uptime) {
  if (mesh.snapshot() == nullptr) return waiting_for("the proxy configuration");
  for (const agent::CertificateFact& certificate : mesh.keeper().certificates())
    if (!certificate.not_after || *certificate.not_after <= wall_now()) return waiting_for("a certificate");
  const SteeringService* steering = mesh.steering();
  if (steering == nullptr || !steering->uses_helper()) return {};
  if (!decide_steering(steering->state()).settled || (!steering->helper_runs() && uptime < kSteeringWait))
    return waiting_for("meshd-steer");
  return {};
}

}  // namespace

Status check_ready(const agent::AgentView& view, const AgentServices* mesh, bool reached, Duration uptime) {
  if (!view.connected || !view.replica_ready) return waiting_for("a connection to a server");
  if (view.leader.empty()) return waiting_for("the servers to elect a leader");
  const model::Node& self = view.local.node();
  const model::Node* registered = view.catalog.node(self.id);
  if (registered == nullptr || registered->address != self.address)
    return waiting_for("this node to appear in the catalog");
  if (mesh == nullptr) return {};
  // serfHealth is no proof: an unreachable host refutes its failure over connections that it opens itself.
  if (!reached)
    return waiting_for("another host to reach this host's address (see bind and advertise in meshd.yaml)");
  const model::Check* health = view.catalog.check(self.id, model::kSerfHealth);
  if (health == nullptr || health->status != model::CheckStatus::Passing)
    return waiting_for("the leader to reach this node by gossip");
  return check_data_plane_ready(*mesh, uptime);
}

}  // namespace mesh::daemon
