// Handlers of /v1/mesh/drain and /v1/mesh/undrain: maintenance mode, with its effect on the services and the
// evidence that calls have stopped. They run on the host concerned.
#include "model/service/drain.h"

#include <fmt/ranges.h>

#include "agent/drain/scope.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/acl/viewer.h"
#include "model/acl/visible_traffic.h"
#include "model/names.h"
#include "model/routing/terminating_gateway.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::agent {
namespace {

// In this file, `id` is an instance of this host, or empty for the whole host.
using DrainStep = void (*)(std::unique_ptr<Call> call, const std::string& id);

// The parameter `service` is an instance ID, or the name of a service that has one instance here.
Result<std::string> authorized_drain_target(Call& call) {
  const LocalState& local = call.view().local;
  const auto name = call.target().query.get("service");
  if (!name) {
    MESH_TRY_STATUS(call.rights().require(to_write(model::AclResource::Node, local.node().name)));
    return std::string();
  }
  if (name->empty()) return error(Code::Invalid, "service is empty; omit it to select the whole host");
  std::string_view service = *name;
  std::vector<std::string> ids;
  if (const LocalService* exact = local.services().find(*name); exact != nullptr && !exact->draining) {
    service = exact->instance.name;
    ids.push_back(exact->instance.id);
  } else {
    for (const auto& [id, other] : local.services())
      if (!other.draining && model::same_name(other.instance.name, *name)) ids.push_back(other.instance.id);
  }
  MESH_TRY_STATUS(call.rights().require(ids.empty() ? model::kOwnsSomeService
                                                    : to_write(model::AclResource::Service, service)));
  if (ids.empty())
    return error(Code::NotFound, "{} has no service or instance \"{}\"", local.node().name, *name);
  if (ids.size() > 1)
    return error(Code::Invalid, "{} has several instances of {}; choose one of {}", local.node().name,
                 service, fmt::join(ids, ", "));
  return ids.front();
}

// Blocking Consul's endpoint must not leave this way to maintenance mode open.
Status check_maintenance_unblocked(const Call& call, const std::string& id) {
  if (call.caller().trusted && call.caller().origin_node.empty()) return {};
  const std::string path = id.empty() ? "/v1/agent/maintenance" : "/v1/agent/service/maintenance/" + id;
  for (const std::string& prefix : call.parts().access.restrictions.block_endpoints)
    if (path.starts_with(prefix)) return error(Code::Denied, "Endpoint is blocked by agent configuration");
  return {};
}

// The worst check of each instance by folded ID, and of the host under "", apart from maintenance mode.
std::map<std::string, model::CheckStatus> statuses_without_maintenance(const LocalState& local) {
  std::map<std::string, model::CheckStatus> statuses;
  for (const auto& [id, check] : local.checks()) {
    if (check.row.is_maintenance()) continue;
    auto& worst =
        statuses.try_emplace(model::fold_name(check.row.service_id), check.row.status).first->second;
    worst = std::min(worst, check.row.status);
  }
  return statuses;
}

// Hides the names that the client may not read.
void redact_drain_caller(const model::Rights& rights, model::DrainCaller& caller) {
  const bool is_named = !caller.direct && !caller.name.starts_with('(');
  if (is_named && !rights.allows(model::to_read_endpoint(caller.name))) {
    caller.name = model::kHiddenEndpoint;
    caller.node.clear();
  }
  if (!rights.allows(to_read(model::AclResource::Node, caller.node))) caller.node.clear();
}

void add_drain_evidence(Call& call, model::DrainStatus& status, model::DrainEvidence evidence) {
  std::map<std::string_view, model::DrainInstance*> visible;
  for (model::DrainInstance& row : status.instances) visible[row.id] = &row;
  status.connections = evidence.unattributed;
  std::array<std::size_t, 2> listed{};  // through the mesh and direct, so that neither crowds out the other
  for (model::DrainCaller& caller : std::exchange(evidence.callers, {})) {
    const auto row = visible.find(caller.instance);
    if (!caller.direct && !caller.member) {
      status.requests += caller.requests;
      status.connections += caller.connections;
      if (row != visible.end()) {
        row->second->requests += caller.requests;
        row->second->connections += caller.connections;
      }
    }
    if (++listed.at(caller.direct ? 1 : 0) > model::kDrainCallersListedMax) continue;
    if (row != visible.end())
      caller.name = std::string(model::shown_source(call.rights(), caller.name, row->second->service));
    redact_drain_caller(call.rights(), caller);
    if (row == visible.end()) {
      caller.instance = caller.name = model::kHiddenEndpoint;
      caller.node.clear();
    }
    evidence.callers.push_back(std::move(caller));
  }
  for (model::DrainBlindSpot& spot : evidence.unchecked)
    if (!visible.contains(spot.instance)) spot.instance = model::kHiddenEndpoint;
  status.evidence = std::move(evidence);
}

model::DrainStatus drain_status_of(Call& call, const std::string& id) {
  const AgentView& view = call.view();
  const model::Node& node = view.local.node();
  const auto is_drained = [&view](const std::string& target) {
    return view.local.checks().contains(maintenance_check_id(target));
  };
  model::DrainStatus status{.node = node.name, .drained = is_drained(id)};
  status.published =
      view.connected && (view.catalog.check(node.id, maintenance_check_id(id)) != nullptr) == status.drained;
  const auto statuses = statuses_without_maintenance(view.local);
  const auto status_of_checks = [&statuses](const std::string& target) {
    const auto found = statuses.find(model::fold_name(target));
    return found == statuses.end() ? model::CheckStatus::Passing : found->second;
  };
  std::map<std::string, model::DrainEffect, model::NameLess> effects;  // by service
  for (const LocalService* service : drained_services(view.local, id)) {
    const model::ServiceInstance* instance = &service->instance;
    const bool visible = call.rights().allows(to_read(model::AclResource::Service, instance->name));
    const auto [effect, is_new] = effects.try_emplace(instance->name);
    if (is_new) {
      effect->second = model::drain_effect(view.catalog, instance->name, node.id, id);
      for (const std::string& name : effect->second.last_of)
        status.last_of.push_back(visible ? name : "(hidden)");
    }
    model::DrainInstance row{.id = instance->id,
                             .service = instance->name,
                             .drained = is_drained(instance->id) || is_drained({}),
                             .status = std::min(status_of_checks(instance->id), status_of_checks({})),
                             .healthy_elsewhere = effect->second.healthy_elsewhere,
                             .dialed_directly = keeps_captured_callers(view.catalog, *instance)};
    if (visible) status.instances.push_back(std::move(row));
  }
  return status;
}

void reply_drain_status(std::unique_ptr<Call> call, const std::string& id) {
  auto& gather = call->parts().host.drain_evidence;
  if (!gather) return call->reply_message(drain_status_of(*call, id));
  gather(id, [call = std::move(call), id](model::DrainEvidence evidence) {
    model::DrainStatus status = drain_status_of(*call, id);
    add_drain_evidence(*call, status, std::move(evidence));
    call->reply_message(status);
  });
}

// Continues with a view that has the change.
void set_drained(std::unique_ptr<Call> call, const std::string& id, bool drained, DrainStep then) {
  if (const Status open = check_maintenance_unblocked(*call, id); !open.ok()) return call->fail(open.error());
  AgentControl::Maintenance change{id, drained, std::string(call->target().query.get("reason").value_or("")),
                                   maintenance_author(*call)};
  AgentControl& control = call->parts().control;
  change.recheck = !drained && !call->target().flag("force");
  control.maintain(std::move(change), [call = std::move(call), id, then](const Status& status) mutable {
    if (!status.ok()) return call->fail(status.error());
    call->set_view(call->parts().catch_up.view());
    then(std::move(call), id);
  });
}

Error last_instance_error(const model::DrainStatus& status) {
  return error(Code::Conflict,
               "the drain would leave {} without a healthy instance; add one first, or force the drain",
               fmt::join(status.last_of, ", "));
}

// Concurrent drains on two hosts can each count on the other's instance. The later one sees both, and yields.
void undo_if_last_instance(std::unique_ptr<Call> call, const std::string& id) {
  if (drain_status_of(*call, id).last_of.empty()) return reply_drain_status(std::move(call), id);
  set_drained(std::move(call), id, false, [](std::unique_ptr<Call> undone, const std::string&) {
    undone->fail(
        error(Code::Conflict,
              "the other healthy instances were drained or failed meanwhile, so this drain was undone"));
  });
}

void start_drain(std::unique_ptr<Call> call, const std::string& id) {
  const model::DrainStatus before = drain_status_of(*call, id);
  if (before.drained && !call->target().query.get("reason")) return reply_drain_status(std::move(call), id);
  if (before.drained || call->target().flag("force"))
    return set_drained(std::move(call), id, true, reply_drain_status);
  if (!before.last_of.empty()) return call->fail(last_instance_error(before));
  set_drained(std::move(call), id, true, undo_if_last_instance);
}

void end_drain(std::unique_ptr<Call> call, const std::string& id) {
  set_drained(std::move(call), id, false, reply_drain_status);
}

// A partial catalog may lack the services' other instances. Without a server, they count as absent.
void with_drain_target(std::unique_ptr<Call> call, DrainStep step) {
  const auto id = authorized_drain_target(*call);
  if (!id.ok()) return call->fail(id.error());
  const AgentView& view = call->view();
  if (!view.catalog.is_partial() || !view.connected) return step(std::move(call), *id);
  model::TopicSet topics;
  for (const LocalService* service : drained_services(view.local, *id)) {
    topics.insert(model::Topic::service(service->instance.name));
    for (const std::string& gateway : model::terminating_gateway_names(view.catalog, service->instance.name))
      topics.insert(model::Topic::service(gateway));
  }
  with_topics(std::move(call), std::move(topics),
              [target = *id, step](std::unique_ptr<Call> loaded) { step(std::move(loaded), target); });
}

}  // namespace

void handlers::mesh_drain_status(std::unique_ptr<Call> call) {
  with_drain_target(std::move(call), reply_drain_status);
}

void handlers::mesh_drain(std::unique_ptr<Call> call) { with_drain_target(std::move(call), start_drain); }

void handlers::mesh_undrain(std::unique_ptr<Call> call) { with_drain_target(std::move(call), end_drain); }

}  // namespace mesh::agent
