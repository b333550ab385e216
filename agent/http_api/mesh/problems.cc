// The handler of /v1/mesh/problems. A blocking query polls the leader, which holds no state for it, so it
// continues through elections and outages.
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "base/clock.h"
#include "model/problems/problem_list.h"
#include "model/problems/problem_names.h"
#include "model/problems/reverted_servers.h"

namespace mesh::agent {
namespace {

constexpr Duration kProblemsTimeout = seconds(3);
constexpr Duration kProblemsPollInterval = seconds(1);

// Owned by the completion or the timer that it waits for.
struct ProblemsQuery {
  std::unique_ptr<Call> call;
  model::ProblemsRequest request;  // `hash` is empty once the query no longer blocks
  MonoTime wait_until;
  FairQuota::Slot slot;
  std::shared_ptr<bool> closed = std::make_shared<bool>(false);
};

void poll_problems(ProblemsQuery query);

void finish_problems_poll(ProblemsQuery query, model::ProblemList list) {
  ApiParts& parts = query.call->parts();
  if (list.hash != query.request.hash) {
    return parts.mesh->jobs.run(std::move(query.call), [list = std::move(list)](JsonWriter& out) {
      write_json(out, list);
      return Status();
    });
  }
  const MonoTime next = std::min(parts.loop.now() + kProblemsPollInterval, query.wait_until);
  auto& timers = parts.mesh->poll_timers;
  const auto timer = timers.emplace(timers.end());
  *timer = std::make_unique<net::Timer>(parts.loop, [&timers, timer, waiting = std::move(query)]() mutable {
    ProblemsQuery resumed = std::move(waiting);
    timers.erase(timer);  // destroys this closure
    poll_problems(std::move(resumed));
  });
  (*timer)->start_at(next);
}

model::ProblemList reverted_problem_list(const Error& why, WallTime since) {
  model::ProblemList list{.time = since, .stale = true, .stale_reason = "the servers were reverted"};
  model::Problem& problem = list.problems.emplace_back();
  problem.id = model::kRevertedProblemId;
  problem.severity = model::ProblemSeverity::Critical;
  problem.kind = "cluster";
  problem.rule = "reverted-servers";
  problem.title = model::kRevertedTitle;
  problem.cause =
      "Changes made after that copy are lost. This host enforces its old intentions and gets no changes.";
  problem.since = since;
  problem.evidence = {fmt::format("A server reports: {}.", why.message)};
  problem.actions = {{.kind = "advice", .text = fmt::format("To recover, {}.", model::kRevertedFix)}};
  list.hash = problem_list_hash(list);
  return list;
}

void report_server_outage(ProblemsQuery query) {
  const ApiParts& parts = query.call->parts();
  const AgentView& view = *parts.catch_up.view();
  model::ServerOutage outage = model::ServerOutage::NoResponse;
  if (view.leader.empty()) outage = model::ServerOutage::NoLeader;
  if (!view.connected) outage = model::ServerOutage::Unreachable;
  if (view.watch_failure && view.watch_failure->code == Code::Denied) outage = model::ServerOutage::Rejected;
  const Duration age =
      view.replica_ready ? std::max(parts.loop.now() - view.fresh_at, Duration{}) : Duration{};
  const WallTime since =
      std::chrono::floor<seconds>(wall_now() - view.clock_ahead.value_or(Duration{}) - age);
  if (view.watch_failure && view.watch_failure->code == model::kServersRevertedCode)
    return finish_problems_poll(std::move(query), reverted_problem_list(*view.watch_failure, since));
  finish_problems_poll(std::move(query), model::outage_problem_list(outage, since));
}

void on_problems_reply(ProblemsQuery query, const Result<Bytes>& reply) {
  auto list = reply.ok() ? decode<model::ProblemList>(*reply) : reply.error();
  if (list.ok()) return finish_problems_poll(std::move(query), std::move(*list));
  const Code code = list.error().code;
  if (code == Code::Unavailable || code == Code::Timeout) return report_server_outage(std::move(query));
  if (code != Code::Unsupported) return query.call->fail(list.error());
  query.call->fail(error(Code::Unsupported, "the servers do not detect problems yet; upgrade every server"));
}

void poll_problems(ProblemsQuery query) {
  if (*query.closed) return;
  ApiParts& parts = query.call->parts();
  if (parts.loop.now() >= query.wait_until) query.request.hash.clear();
  if (!parts.catch_up.view()->connected) return report_server_outage(std::move(query));
  Bytes body = encode(query.request);
  parts.servers.request({model::kProblemsPath}, std::move(body), parts.loop.now() + kProblemsTimeout,
                        [waiting = std::move(query)](const Result<Bytes>& reply) mutable {
                          on_problems_reply(std::move(waiting), reply);
                        });
}

}  // namespace

void handlers::mesh_problems(std::unique_ptr<Call> call) {
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  const Target& target = call->target();
  const auto options = read_options(target);
  if (!options.ok()) return call->fail(options.error());
  ProblemsQuery query{.call = nullptr,
                      .request = {{target.bearer.accessor, target.bearer.may_do_all},
                                  std::string(target.query.get("service").value_or("")),
                                  std::string(target.query.get("hash").value_or(""))},
                      .wait_until = call->parts().loop.now() + options->wait,
                      .slot = nullptr};
  // Blocking queries have a separate quota, so that they cannot starve the other mesh-wide queries.
  MeshParts& mesh = *call->parts().mesh;
  const std::string& client = call->caller().client;
  query.slot = (query.request.hash.empty() ? mesh.query_quota : mesh.poll_quota).acquire(client);
  if (query.slot == nullptr)
    return call->fail(error(Code::Overloaded, "too many problem queries from {}; retry later", client));
  call->set_on_closed([closed = query.closed] { *closed = true; });
  query.call = std::move(call);
  poll_problems(std::move(query));
}

}  // namespace mesh::agent
