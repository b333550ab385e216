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

void write_health(JsonWriter& out, const model::Rights& rights, const AgentView& view, const LocalHealth& health) {
  out.begin_object();
  write_text(out, "AggregatedStatus", word_of(health));
  out.key("Service");
  write_local_service(out, *health.service, view.datacenter);
  out.key("Checks");
  out.begin_list();
  for (const model::Check* check : health.checks) write_local_check(out, rights, view.local, *check);
  out.end_list();
  out.end_object();
}

bool wants_text(const Call& call) {
  const auto format = call.target().query.get("format");
  return format ? *format == "text" : call.headers().get("Accept").value_or("").starts_with("text/plain");
}

// Responds with `reason` as text, or with the JSON from write(out).
template <class Write>
void answer(Call& call, int status, std::string_view reason, const Write& write) {
  constexpr std::size_t kReasonBytesMax = 1024;
  net::HttpResponse response = wants_text(call) ? plain_text(status, reason) : call.json(write);
  response.status = status;
  // The reason can quote the request's path, which may decode to line breaks.
  if (model::text_fault(reason, kReasonBytesMax).empty()) response.headers.add("X-Consul-Reason", reason);
  call.reply(std::move(response));
}

void write_unknown_service(JsonWriter& out) { out.raw(R"({"AggregatedStatus":"critical","Service":null,"Checks":null})"); }

}  // namespace

void handlers::agent_health_by_id(std::unique_ptr<Call> call) {
  const AgentView& view = call->view();
  const model::ServiceInstance* found = view.local.find_instance(call->argument(0));
  if (found == nullptr) return answer(*call, 404, fmt::format("ServiceId {} not found", call->argument(0)), write_unknown_service);
  if (!call->permits(to_read(model::AclResource::Service, found->name))) return;
  const LocalHealth health = health_of(view.local, *found);
  answer(*call, http_status_of(health), word_of(health), [&](JsonWriter& out) { write_health(out, call->rights(), view, health); });
}

void handlers::agent_health_by_name(std::unique_ptr<Call> call) {
  const AgentView& view = call->view();
  if (!call->permits(to_read(model::AclResource::Service, call->argument(0)))) return;
  std::vector<LocalHealth> all;
  for (const auto& [id, service] : view.local.services()) {
    if (!service.draining && model::same_name(service.instance.name, call->argument(0)))
      all.push_back(health_of(view.local, service.instance));
    if (service.lists_sidecar() && model::same_name(service.sidecar->name, call->argument(0)))
      all.push_back(health_of(view.local, *service.sidecar));
  }
  if (all.empty())
    return answer(*call, 404, fmt::format("ServiceName {} Not Found", call->argument(0)), [](JsonWriter& out) { out.raw("[]"); });
  const auto worse = [](const LocalHealth& a, const LocalHealth& b) {
    return std::pair(a.status, !a.maintenance) < std::pair(b.status, !b.maintenance);
  };
  const LocalHealth& worst = *std::min_element(all.begin(), all.end(), worse);
  answer(*call, http_status_of(worst), word_of(worst), [&](JsonWriter& out) {
    out.begin_list();
    for (const LocalHealth& health : all) write_health(out, call->rights(), view, health);
    out.end_list();
  });
}

}  // namespace mesh::agent
