#include "server/problems/problem_service.h"

#include "base/clock.h"
#include "model/problems/problem_names.h"
#include "server/membership/reap_plan.h"
#include "server/membership/server_status.h"
#include "server/problems/cluster_problems.h"
#include "server/problems/join_token_problems.h"
#include "server/problems/problem_events.h"
#include "server/problems/problem_recorder.h"
#include "server/problems/silences.h"
#include "server/traffic/traffic_service.h"

namespace mesh::server {
namespace {

constexpr Duration kProblemEvaluationInterval = seconds(2);
constexpr Duration kProblemTrafficAgeMax = 3 * model::kTrafficStep;
constexpr std::size_t kUnevaluatedStepsMax = 128;
constexpr DecodeLimits kHostReportLimits{.size_max = std::size_t{64} << 10,
                                         .memory_max = std::size_t{256} << 10};

}  // namespace

std::string ProblemService::Evaluation::stale_reason(WallTime elected, WallTime now) const {
  // `elected` is in the future if the clock went back.
  if (traffic_until == WallTime() || (traffic_until < elected && elected <= now))
    return "the leader has not recorded any traffic yet";
  if (now - traffic_until > kProblemTrafficAgeMax) return "the leader has no recent traffic data";
  return std::string(gap);
}

struct ProblemService::Evaluator {
  struct Input {
    State state;
    std::vector<model::TrafficStepPtr> steps;
    WallTime now;
    // Only the leader has the rest.
    bool leads = false;
    HostReportTable reports{};
    RejectedJoins rejected_joins{};
    std::vector<model::ServerStatus> servers{};
    std::vector<model::Problem> problems{};  // found on the Raft loop
  };

  explicit Evaluator(const std::string& recording_path) : recorder(recording_path) {}

  Evaluation run(Input input) {
    const model::Catalog& catalog = input.state.catalog();
    const HistoryTable& history = input.state.history();
    HostReportTable::Contents hosts;
    if (input.leads) hosts = input.reports.read(input.state, input.now);
    for (const model::TrafficStepPtr& step : input.steps) add_step(step);
    const WallTime since = input.now - kProblemEventPeriod;
    if (std::exchange(history_hash, history.hash()) != history.hash())
      changes = recent_changes(catalog, history, since);
    std::erase_if(changes, [since](const model::ProblemEvent& event) { return event.time < since; });
    std::vector<model::ProblemEvent> events = changes;
    events.insert(events.end(), hosts.restarts.begin(), hosts.restarts.end());
    std::ranges::stable_sort(events, {}, &model::ProblemEvent::time);

    const ProblemInput facts{catalog,   hosts.findings,        events,
                             input.now, input.state.members(), hosts.resources};
    recorder.record(input.steps, facts);
    std::vector<model::Problem> problems = finder.evaluate(facts);
    const std::size_t timed = problems.size();  // the finder keeps their starts
    add_certificate_problems(problems, certificate_states(catalog, input.now), input.now);
    add_acl_capacity_problem(problems, catalog, input.now);
    if (input.leads) join_tokens.add_to(problems, input.state, input.rejected_joins, input.now);
    std::ranges::move(input.problems, std::back_inserter(problems));
    add_cluster_problems(problems, input.servers, input.now);
    keep_starts(std::span(problems).subspan(timed), starts);
    std::ranges::stable_sort(problems, std::greater(), &model::Problem::severity);
    const bool active = !problems.empty() || !hosts.findings.empty() || finder.has_failing_checks();
    std::string_view gap = traffic_gap;
    if (gap.empty() && (finder.truncated() || hosts.truncated))
      gap = "the leader has reached its limit of problems, findings, failing checks or service pairs";
    return {std::move(problems), std::move(hosts.unreported_nodes), traffic_until, gap, active};
  }

  void add_step(const model::TrafficStepPtr& step) {
    incomplete_steps = step->missing_reports == 0 ? 0 : incomplete_steps + 1;
    traffic_gap = incomplete_steps >= 2 ? "traffic reports of some hosts are missing or late" : "";
    if (step->truncated) traffic_gap = "the traffic history has reached its limit of service pairs";
    // One step alone cannot confirm a new problem.
    if (traffic_until != WallTime() && step->start != traffic_until)
      traffic_gap = "the traffic history has just resumed after a gap";
    traffic_until = step->start + model::kTrafficStep;
    finder.add_step(step);
  }

  ProblemFinder finder;
  ProblemRecorder recorder;
  JoinTokenProblems join_tokens;
  ProblemStarts starts;
  WallTime traffic_until;
  std::string_view traffic_gap;
  std::size_t incomplete_steps = 0;  // in a row; a crashed host causes one before it is known to be down
  std::uint64_t history_hash = 0;    // from which `changes` was computed
  std::vector<model::ProblemEvent> changes;
};

ProblemService::ProblemService(ServiceParts parts, TrafficService& traffic, const ReapPlan& reaping,
                               const RejectedJoins& rejected_joins, const std::string& recording_path)
    : parts_(std::move(parts)),
      reaping_(reaping),
      rejected_joins_(rejected_joins),
      evaluator_(std::make_shared<Evaluator>(recording_path)),
      current_(std::make_shared<const Evaluation>()),
      timer_(parts_.loop, [this] { evaluate(); }) {
  timer_.start_after(kProblemEvaluationInterval);
  traffic.subscribe([this](model::TrafficStepPtr step) { on_step(std::move(step)); });
  traffic.set_coverage_check(
      [this](WallTime start) { return !state_lost_ && hosts_.covers_step(parts_.state(), start); });
  if (parts_.metrics == nullptr) return;
  gauge_family_ = parts_.metrics->gauges({.name = "meshd_problems",
                                          .help = "Current problems in the mesh, reported by the leader.",
                                          .labels = {"severity", "kind"},
                                          .expires = true});
  silenced_family_ = parts_.metrics->gauges({.name = "meshd_problems_silenced",
                                             .help = "The part of meshd_problems that is silenced.",
                                             .labels = {"severity", "kind"},
                                             .expires = true});
  ending_tokens_ = parts_.metrics->gauge(
      {"meshd_join_tokens_ending",
       "Join tokens in use that are at or near their expiry or last use, reported by the leader."});
  places_ = InfoSeries(*parts_.metrics, {.name = "meshd_problems_info",
                                         .help = "1 for the place of each problem that is not silenced.",
                                         .labels = {"severity", "kind", "service", "node"}});
}

// Members may read all of this data, so the viewer in a request only narrows the response.
void ProblemService::serve(RpcService& rpc) {
  rpc.add<model::ProblemsRequest>({model::kProblemsPath, Wish::ReadCatalog, retry_safe, rpc.leader()}, this,
                                  &ProblemService::read);
  rpc.add<model::HostReport>(
      {model::kHostReportPath, Wish::ReportTraffic, retry_safe, rpc.leader(), kHostReportLimits}, this,
      &ProblemService::report);
}

void ProblemService::on_role() {
  if (!parts_.host.is_leader()) {
    hosts_ = {};  // agents report again in each term
    elected_ = {};
  } else if (elected_ == WallTime()) {
    elected_ = parts_.clock.now();
  }
  changed_ = true;
  update_gauges();
}

void ProblemService::on_member(const gossip::MemberEvent& event) {
  rejected_.on_member(event, parts_.state(), parts_.loop.now());
}

void ProblemService::on_changes(const model::ChangeSet& changes) {
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id == model::kTableMembers) rejected_.recheck(row.key, parts_.state(), parts_.loop.now());
    if (row.table_id == model::kTableJoinTokens) changed_ = true;
  }
}

void ProblemService::on_loaded() {
  state_lost_ = false;
  rejected_.recheck_all(parts_.state(), parts_.loop.now());
}

void ProblemService::read(Request<model::ProblemsRequest>& request, net::RpcReply reply) {
  auto ticket = reads_.reserve(request.caller.node_id);
  if (!ticket.ok()) return reply.finish(ticket.error());
  auto job = [current = current_, silences = parts_.state().silences(),
              rights = request.message.viewer.rights(parts_.state().catalog(), wall_now()),
              query = request.message, elected = elected_, now = parts_.clock.now()]() mutable {
    if (query.silences) return encode(list_silences(silences, rights, now));
    model::ProblemList list{.problems = current->problems,
                            .time = current->traffic_until == WallTime() ? now : current->traffic_until,
                            .stale_reason = current->stale_reason(elected, now),
                            .unreported_nodes = current->unreported_nodes};
    list.stale = !list.stale_reason.empty();
    for (model::Problem& problem : list.problems) problem.silence = silence_mark(silences, problem, now);
    std::stable_partition(list.problems.begin(), list.problems.end(), [](auto& one) { return !one.silence; });
    const std::size_t total = list.problems.size();
    list.problems = visible_problems(std::move(list.problems), rights);
    std::erase_if(list.unreported_nodes, [&rights](const std::string& node) {
      return !rights.shows(model::to_read(model::AclResource::Node, node));
    });
    list.filtered = rights.filtered() || list.problems.size() != total;
    if (!query.service.empty())
      std::erase_if(list.problems, [&](const auto& one) { return !affects_service(one, query.service); });
    list.hash = problem_list_hash(list);
    if (list.hash == query.hash) list = {.hash = query.hash};
    return encode(list);
  };
  reads_.submit(std::move(*ticket), std::move(job),
                [reply = std::move(reply)](Bytes response) mutable { reply.finish(std::move(response)); });
}

Result<model::HostReportReceipt> ProblemService::report(Request<model::HostReport>& request) {
  const model::Member* member =
      parts_.state().member(request.peer.id.empty() ? parts_.node_id : request.peer.id);
  if (member == nullptr) return error(Code::NotFound, "the reporting host is not a member");
  // Removed hosts stay in the table of members for a month.
  const State& state = parts_.state();
  const Duration refresh =
      host_report_refresh(std::min(state.members().size(), state.catalog().node_count()));
  if (hosts_.add(*member, std::move(request.message), parts_.clock.now(), refresh)) changed_ = true;
  return model::HostReportReceipt{refresh};
}

void ProblemService::on_step(model::TrafficStepPtr step) {
  if (state_lost_) return;  // nothing is evaluated, and steps can be large
  if (steps_.size() == kUnevaluatedStepsMax) steps_.erase(steps_.begin());
  steps_.push_back(std::move(step));
  timer_.start_after(Duration{});
}

void ProblemService::evaluate() {
  timer_.start_after(kProblemEvaluationInterval);
  if (evaluating_ || state_lost_) return;
  const State& state = parts_.state();
  const WallTime now = parts_.clock.now();
  std::vector<model::Problem> found;
  if (parts_.host.serves()) {
    if (auto rejected = rejected_.problem(parts_.loop.now(), now)) found.push_back(std::move(*rejected));
    if (auto paused = reap_pause_problem(reaping_.pause().value_or(ReapPause{}), now))
      found.push_back(std::move(*paused));
  }
  changed_ = changed_ || !found.empty();
  // Every change of a check's status is in the history. A server's failure is noticed with the next step.
  if (!changed_ && !current_->active && steps_.empty() && history_hash_ == state.history().hash()) return;
  changed_ = false;
  evaluating_ = true;
  history_hash_ = state.history().hash();
  Evaluator::Input input{.state = state, .steps = std::exchange(steps_, {}), .now = now};
  if (parts_.host.is_leader()) {
    hosts_.forget_stale(now);
    input.leads = true;
    input.reports = hosts_;
    input.rejected_joins = rejected_joins_;
    input.servers = server_statuses(state, parts_.host.core(), parts_.loop.now());
    input.problems = std::move(found);
  }
  auto job = [evaluator = evaluator_, input = std::move(input)]() mutable {
    return std::make_shared<const Evaluation>(evaluator->run(std::move(input)));
  };
  evaluations_.run(std::move(job), [this](std::shared_ptr<const Evaluation> result) {
    evaluating_ = false;
    current_ = std::move(result);
    if (!steps_.empty()) timer_.start_after(Duration{});
    update_gauges();
  });
}

void ProblemService::update_gauges() {
  if (parts_.metrics == nullptr) return;
  const auto ending =
      std::ranges::count(current_->problems, model::ProblemRule("join-token"), &model::Problem::rule);
  ending_tokens_.set(parts_.host.is_leader() ? static_cast<double>(ending) : 0);
  for (const model::Problem& one : current_->problems)
    if (parts_.host.is_leader() && !silence_mark(parts_.state().silences(), one, parts_.clock.now()))
      places_.add({enum_text(one.severity), one.kind, one.service, one.node});
  places_.publish();
  if (!parts_.host.is_leader()) {
    for (const Gauge& gauge : std::exchange(gauges_, {})) gauge.set(0);  // until the series expires
    return;
  }
  std::size_t position = 0;
  for (const auto severity : {model::ProblemSeverity::Warning, model::ProblemSeverity::Critical}) {
    for (const model::ProblemKindRow& kind : model::kProblemKinds) {
      for (const bool silenced : {false, true}) {
        if (gauges_.size() == position)
          gauges_.push_back(
              (silenced ? silenced_family_ : gauge_family_).with({enum_text(severity), kind.name}));
        const auto matches = [&](const model::Problem& problem) {
          return problem.severity == severity && problem.kind.view() == kind.name &&
                 (!silenced || silence_mark(parts_.state().silences(), problem, parts_.clock.now()));
        };
        gauges_[position++].set(static_cast<double>(std::ranges::count_if(current_->problems, matches)));
      }
    }
  }
}

}  // namespace mesh::server
