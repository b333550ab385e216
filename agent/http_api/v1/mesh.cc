// Handlers of what Consul does not have: /v1/mesh/.
#include <algorithm>

#include "agent/http_api/read_headers.h"
#include "agent/http_api/v1/bodies.h"
#include "agent/http_api/call.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "model/acl/viewer.h"
#include "model/acl/visible_traffic.h"
#include "model/telemetry/checks.h"
#include "model/telemetry/flow_verdict.h"
#include "model/routing/http_match.h"
#include "model/config/join_source.h"
#include "model/identity/join_ticket.h"
#include "model/names.h"

namespace mesh::agent {
namespace {

// A warning with the catalog's age while no server is reached.
std::optional<model::Finding> staleness(const AgentView& view) {
  if (view.connected) return std::nullopt;
  const Duration age = std::chrono::floor<std::chrono::seconds>(std::max(mono_now() - view.fresh_at, Duration{}));
  return model::Finding{model::FindingLevel::Warning, "catalog", "this host",
                        fmt::format("no server is reachable; instances and intentions were last updated {} ago", format_duration(age)), "meshctl doctor"};
}

ClusterAnswer cluster_of(const AgentView& view, model::StatusResponse status) {
  ClusterAnswer out;
  if (const model::Cluster* cluster = view.catalog.cluster()) {
    out.domain = cluster->domain;
    out.default_action = cluster->default_action;
    out.command_level = std::max(cluster->level, std::uint32_t{1});
  }
  out.datacenter = view.datacenter;
  out.partial_catalog = view.catalog.is_partial();
  out.subscriptions = view.catalog.topic_count();
  out.cluster_id = std::move(status.cluster_id);
  out.leader = std::move(status.leader);
  out.voters = std::move(status.peers);
  out.term = status.term;
  out.commit_index = status.commit_index;
  out.applied_index = status.applied_index;
  out.servers = std::move(status.servers);
  out.state_hash = std::move(status.state_hash);
  out.kv_bytes = status.kv_bytes;
  out.kv_bytes_max = status.kv_bytes_max;
  out.allowed_services = std::move(status.allowed_services);
  return out;
}

void answer_cluster(std::unique_ptr<Call> call, model::StatusResponse status) {
  call->reply_message(cluster_of(call->view(), std::move(status)));
}

void answer_any_server(std::unique_ptr<Call> call) {
  ask_servers<model::StatusResponse>(std::move(call), model::kStatusPath, encode(model::StatusRequest{}), kReadTime, answer_cluster);
}

constexpr Duration kLeaderTime = seconds(2);

Error no_data_plane() { return error(Code::Unsupported, "this agent has no proxy"); }

// As the data plane names services; empty: not given.
std::string service_named(const Call& call, std::string_view parameter) {
  return model::fold_name(call.target().query.get(parameter).value_or(""));
}

// The other findings describe the host and other services.
void keep_route_findings(const model::Rights& rights, std::vector<model::Finding>& findings) {
  const auto route = std::ranges::find(findings, model::CheckName("routes"), &model::Finding::check);
  if (route == findings.end()) return findings.clear();
  std::erase_if(findings, [&rights, first = *route](const model::Finding& step) {
    if (step.check == "response") return !rights.allows(model::intentions_to(step.subject.service, model::AclAccess::Read));
    return first.subject.route.empty() ? step != first : step.subject.route != first.subject.route;
  });
}

void answer_explain(std::unique_ptr<Call> call, Explain& explain, std::optional<model::Rights> route_owner = {}) {
  if (!explain) return call->fail(no_data_plane());
  const auto text = [&](std::string_view name) { return std::string(call->target().query.get(name).value_or("")); };
  model::ExplainQuestion question{service_named(*call, "source"), service_named(*call, "destination"), text("method"), text("path")};
  for (const std::string_view header : call->target().query.all("header")) {
    auto field = model::parse_header(header);
    if (!field.ok()) return call->fail(field.error());
    question.headers.push_back(std::move(*field));
  }
  if (question.source.empty() || question.destination.empty()) return call->fail(error(Code::Invalid, "source and destination are required"));
  if (question.method.empty() != question.path.empty()) return call->fail(error(Code::Invalid, "an HTTP request requires both method and path"));
  auto stale = staleness(call->view());
  // The steps would reveal whether the person is signed in, and their groups.
  if (model::shown_source(call->rights(), question.source, question.destination) != question.source)
    return call->fail(error(Code::Denied, "this token cannot see people's names; explain a group or person/* instead"));
  explain(std::move(question), [stale = std::move(stale), owner = std::move(route_owner), answer = answer_with_message(std::move(call))](Result<model::Diagnosis> steps) mutable {
    if (steps.ok() && owner) keep_route_findings(*owner, steps->findings);
    if (steps.ok() && stale) steps->findings.insert(steps->findings.begin(), std::move(*stale));
    answer(std::move(steps));
  });
}

}  // namespace

// The leader knows how the others are; without one, or with `stale`, a server says what it knows itself.
void handlers::mesh_cluster(std::unique_ptr<Call> call) {
  if (call->target().flag("stale")) return answer_any_server(std::move(call));
  const auto respond = [](std::unique_ptr<Call> done, const Result<Bytes>& reply) {
    auto status = reply.ok() ? decode<model::StatusResponse>(*reply) : reply.error();
    status.ok() ? answer_cluster(std::move(done), std::move(*status)) : answer_any_server(std::move(done));
  };
  request_from_servers(std::move(call), model::kLeaderStatusPath, encode(model::StatusRequest{}), kLeaderTime, respond);
}

void handlers::mesh_doctor(std::unique_ptr<Call> call) {
  auto& examine = call->parts().host.examine;
  if (!examine) return call->fail(error(Code::Unsupported, "host diagnostics are not available on this agent"));
  examine([call = std::move(call)](Result<model::Diagnosis> diagnosis) {
    if (!diagnosis.ok()) return call->fail(diagnosis.error());
    const ApiParts& parts = call->parts();
    for (model::Finding& finding : parts.mesh->nomad_rejections.findings(parts.loop.now()))
      diagnosis->findings.push_back(std::move(finding));
    call->reply_message(*diagnosis);
  });
}

void handlers::mesh_ready(std::unique_ptr<Call> call) {
  auto& check = call->parts().host.ready;
  if (!check) return call->fail(no_data_plane());
  check([call = std::move(call)](const Status& ready) {
    if (ready.ok()) return call->reply_bool(true);
    call->reply(plain_text(503, ready.error().message));
  });
}

void handlers::mesh_connections(std::unique_ptr<Call> call) {
  auto& list = call->parts().host.connections;
  if (!list) return call->fail(no_data_plane());
  std::string source = service_named(*call, "source"), destination = service_named(*call, "destination");
  const bool waiting = call->target().flag("waiting");
  const model::Rights reader = call->rights();
  list(source, std::move(destination), waiting, [source, reader, answer = answer_with_message(std::move(call))](Result<model::LiveConnections> found) mutable {
    if (found.ok()) model::hide_people(reader, source, *found);
    answer(std::move(found));
  });
}

Result<model::FlowsRequest> flows_request(const Call& call) {
  model::FlowsRequest request;
  request.service = service_named(call, "service");
  if (const auto since = call.target().query.get("since")) {
    const auto duration = parse_duration(*since);
    if (!duration || *duration < Duration{}) return error(Code::Invalid, "since: \"{}\" is not a duration such as 24h", *since).because(ErrorCause::InvalidDuration);
    request.since = *duration;
  }
  return request;
}

void handlers::mesh_flows(std::unique_ptr<Call> call) {
  const auto request = flows_request(*call);
  if (!request.ok()) return call->fail(request.error());
  const auto respond = [service = request->service](std::unique_ptr<Call> done, model::FlowsResponse seen) {
    const model::Rights& rights = done->rights();
    const auto reads_all = [&rights](model::AclResource resource) { return rights.allows({resource, model::AclAccess::Read, {}, model::Need::Of::All}); };
    const bool broad = rights.allows(to_read(model::AclResource::Operator));
    const bool sees_all = broad && reads_all(model::AclResource::Service) && reads_all(model::AclResource::Node);
    if (service.empty()) seen.ports.clear();  // a row for every instance in the mesh
    model::hide_people(rights, service, seen.flows);
    const bool filtered = !sees_all && model::restrict_record(rights, broad, service, seen);
    net::HttpResponse headers;
    add_filtered_header(headers, filtered, done->target().bearer);
    // Off the loop, because the verdicts compile every intention.
    ApiJobs::Job job = [record = std::move(seen), catalog = done->view().catalog, reader = rights](JsonWriter& out) mutable -> Status {
      model::set_current_verdicts(record.flows, catalog, reader, wall_now());
      write_json(out, record);
      return {};
    };
    ApiJobs& jobs = done->parts().mesh->jobs;
    jobs.run(std::move(done), std::move(job), std::move(headers));
  };
  ask_servers<model::FlowsResponse>(std::move(call), model::kFlowsPath, encode(*request), kReadTime, respond);
}

void handlers::mesh_explain(std::unique_ptr<Call> call) {
  Explain& explain = call->parts().host.explain;
  answer_explain(std::move(call), explain);
}

void handlers::mesh_explain_route(std::unique_ptr<Call> call) {
  const std::string destination = service_named(*call, "destination");
  if (!model::is_dns_label(destination)) return call->fail(error(Code::Invalid, "destination: \"{}\" is not the name of a local service", destination));
  if (!call->permits(to_write(model::AclResource::Service, destination))) return;
  Explain& explain = call->parts().host.explain;
  const model::Rights rights = call->rights();
  answer_explain(std::move(call), explain, rights);
}

void handlers::mesh_probe(std::unique_ptr<Call> call) {
  Explain& probe = call->parts().host.probe;
  answer_explain(std::move(call), probe);
}

void handlers::mesh_whoami(std::unique_ptr<Call> call) {
  auto& identify = call->parts().host.identify;
  if (!identify) return call->fail(no_data_plane());
  const auto uid = call->target().number("uid"), cgroup = call->target().number("cgroup");
  if (!uid.ok() || !cgroup.ok()) return call->fail((uid.ok() ? cgroup : uid).error());
  if (!*uid || **uid > UINT32_MAX) return call->fail(error(Code::Invalid, "a numeric uid is required"));
  identify(static_cast<uid_t>(**uid), *cgroup, answer_with_message(std::move(call)));
}

void handlers::mesh_join_token_create(std::unique_ptr<Call> call) {
  auto body = call->body_as<JoinTokenBody>();
  if (!body.ok()) return call->fail(body.error());
  if (const Status valid = model::check_server_names(body->server_names); !valid.ok()) return call->fail(valid.error());
  model::JoinTokenCreateRequest request;
  request.token = call->caller().token;
  request.kind = body->kind;
  request.services = std::move(body->services);
  request.uses = body->uses;
  request.life = body->life;
  request.ephemeral = body->ephemeral;
  request.auth_method = std::move(body->auth_method);
  request.description = std::move(body->description);
  const auto respond = [names = body->server_names, method = request.auth_method](std::unique_ptr<Call> done, model::JoinTokenCreateResponse made) {
    // A released leader skips the field. Its token would work without a JWT, so the secret is discarded.
    if (made.token.auth_method != method)
      return done->fail(error(Code::Unsupported, "the servers do not support AuthMethod in a join token; upgrade them first"));
    JoinTokenAnswer out;
    out.text = std::move(made.text);
    if (!names.empty()) {  // added here, so that it works with servers of any release
      auto ticket = model::JoinTicket::parse(out.text);
      if (!ticket.ok()) return done->fail(ticket.error());
      ticket->server_names = names;
      out.text = ticket->text();
    }
    out.token = std::move(made.token);
    done->reply_message(out);
  };
  ask_servers<model::JoinTokenCreateResponse>(std::move(call), model::kJoinTokenCreatePath, encode(request), kWriteTime, respond);
}

void handlers::mesh_rollout(std::unique_ptr<Call> call) {
  if (!writes_some_policy(call->rights()) && !call->permits(to_read(model::AclResource::Operator))) return;
  const auto level = call->target().number("min-level");
  if (!level.ok()) return call->fail(level.error());
  const auto index = call->target().number("min-index");
  if (!index.ok()) return call->fail(index.error());
  const model::RolloutReport request{.index = index->value_or(0), .level = static_cast<std::uint32_t>(std::min<std::uint64_t>(level->value_or(0), UINT32_MAX))};
  ask_servers<model::Rollout>(std::move(call), model::kRolloutPath, encode(request), kReadTime, [](std::unique_ptr<Call> done, model::Rollout rollout) {
    if (!done->rights().allows({model::AclResource::Service, model::AclAccess::Read, {}, model::Need::Of::All})) rollout.entries.clear();
    if (!done->rights().allows(to_read(model::AclResource::Operator))) {
      rollout.entries.clear();
      rollout.outdated.clear();
      for (model::RolloutNode& node : rollout.behind)  // the row stays, because --wait depends on it
        if (!done->rights().allows(to_read(model::AclResource::Node, node.name))) node.name = "(hidden)";
    }
    done->reply_message(rollout);
  });
}

}  // namespace mesh::agent
