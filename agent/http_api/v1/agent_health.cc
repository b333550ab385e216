// Handlers of the health of what runs here: /v1/agent/health/service/, for load balancers that know one host and read
// the status.
#include <algorithm>
#include <vector>

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

struct LocalHealth {
  const model::ServiceInstance* service = nullptr;
  std::vector<const model::Check*> checks{};  // its own and the node's
  model::CheckStatus status = model::CheckStatus::Passing;
  bool maintenance = false;
};

LocalHealth health_of(const LocalState& local, const model::ServiceInstance& service) {
  LocalHealth out{.service = &service};
  for (const auto& [id, check] : local.checks()) {
    if (!check.row.service_id.empty() && !model::same_name(check.row.service_id, service.id)) continue;
    out.checks.push_back(&check.row);
    out.status = std::min(out.status, check.row.status);
    out.maintenance = out.maintenance || id == maintenance_check_id(check.row.service_id);
  }
  return out;
}

std::string_view word_of(const LocalHealth& health) {
  return health.maintenance ? "maintenance" : enum_text(health.status);
}

int http_status_of(const LocalHealth& health) {
  switch (health.status) {
    case model::CheckStatus::Passing: return 200;
    case model::CheckStatus::Warning: return 429;
    case model::CheckStatus::Critical: return 503;
  }
  return 503;
}

void write_health(JsonWriter& out, const AgentView& view, const LocalHealth& health) {
  out.begin_object();
  write_text(out, "AggregatedStatus", word_of(health));
  out.key("Service");
  write_local_service(out, *health.service, view.datacenter);
  out.key("Checks");
  out.begin_list();
  for (const model::Check* check : health.checks) write_local_check(out, view.local, *check);
  out.end_list();
  out.end_object();
}

bool wants_text(const Call& call) {
  const auto format = call.target().query.get("format");
  return format ? *format == "text" : call.headers().get("Accept").value_or("").starts_with("text/plain");
}

// write(out) gives the JSON.
template <class Write>
void answer(Call& call, const LocalHealth& worst, const Write& write) {
  if (wants_text(call)) return call.reply(plain_text(http_status_of(worst), word_of(worst)));
  net::HttpResponse response = call.json(write);
  response.status = http_status_of(worst);
  call.reply(std::move(response));
}

}  // namespace

void handlers::agent_health_by_id(std::unique_ptr<Call> call) {
  const AgentView& view = call->view();
  const LocalService* found = view.local.services().find(call->argument(0));
  if (found == nullptr) return call->fail(error(Code::NotFound, "ServiceId {} not found", call->argument(0)));
  if (!call->permits(to_read(model::AclResource::Service, found->instance.name))) return;
  const LocalHealth health = health_of(view.local, found->instance);
  answer(*call, health, [&](JsonWriter& out) { write_health(out, view, health); });
}

void handlers::agent_health_by_name(std::unique_ptr<Call> call) {
  const AgentView& view = call->view();
  if (!call->permits(to_read(model::AclResource::Service, call->argument(0)))) return;
  std::vector<LocalHealth> all;
  for (const auto& [id, service] : view.local.services())
    if (model::same_name(service.instance.name, call->argument(0)))
      all.push_back(health_of(view.local, service.instance));
  if (all.empty()) return call->fail(error(Code::NotFound, "ServiceName {} not found", call->argument(0)));
  const auto worse = [](const LocalHealth& a, const LocalHealth& b) {
    return std::pair(a.status, !a.maintenance) < std::pair(b.status, !b.maintenance);
  };
  answer(*call, *std::min_element(all.begin(), all.end(), worse), [&](JsonWriter& out) {
    out.begin_list();
    for (const LocalHealth& health : all) write_health(out, view, health);
    out.end_list();
  });
}

}  // namespace mesh::agent
