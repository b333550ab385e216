// meshctl protect. The agent plans each step (agent/http_api/protect); this command shows the plan, writes
// its intentions, and waits for evidence from the hosts.
#include <algorithm>
#include <cstdio>
#include <map>
#include <optional>
#include <utility>

#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/protect/plan_text.h"
#include "model/telemetry/flow.h"

namespace mesh::cli {
namespace {

using model::ProtectionStage;
using model::ServicePlan;

constexpr Duration kProtectHostsWait = seconds(90);  // a host learns what to watch within a minute
constexpr Duration kProtectRequestTimeout = seconds(30);
constexpr Duration kProtectPollInterval = milliseconds(500);
constexpr Duration kFirstReportWait = seconds(20);
constexpr Duration kObservationDefault = seconds(10);
constexpr Duration kCallerChangeDelay = seconds(6);  // until the leader knows of a restart or a capture

struct ProtectedService {
  ServicePlan plan;
  std::vector<model::PortProbe> probes{};
};

std::vector<std::string> change_summaries(const ServicePlan& plan) {
  std::vector<std::string> summaries;
  for (const model::PlannedChange& change : plan.changes) summaries.push_back(change.summary);
  return summaries;
}

class ProtectRun {
 public:
  ProtectRun(Invocation& run, Client& client, Duration limit) : run_(run), client_(client), limit_(limit) {
    for (std::size_t i = 0; i < run.argument_count(); ++i) {
      const auto same = [&](const ProtectedService& other) { return other.plan.service == run.argument(i); };
      if (std::ranges::none_of(services_, same)) services_.push_back({.plan = {.service = run.argument(i)}});
    }
  }

  Status undo() {
    MESH_TRY_STATUS(refresh("undo"));
    MESH_TRY(done, carry_out("undo"));
    if (done) report_stages();
    return {};
  }

  Status protect(std::optional<Duration> observation) {
    MESH_TRY_STATUS(await_first_reports());
    const bool begins = any([](const ServicePlan& plan) { return plan.stage == ProtectionStage::Open; });
    if (begins || run_.has("observe")) {
      MESH_TRY(done, carry_out("observe"));
      if (!done) return {};
      report_stages();
      if (run_.has("observe") || !observation) {
        say("Move the callers to the mesh, and wait until the rare ones have called. Then run 'meshctl "
            "protect' "
            "without --observe.\n");
        if (!run_.has("observe")) run_.set_exit(Exit::Drift);
        return {};
      }
    }
    MESH_TRY_STATUS(await_observation(observation.value_or(kObservationDefault)));
    MESH_TRY(done, carry_out("enforce"));
    return done ? verify() : Status();
  }

  [[nodiscard]] JsonValue json() const {
    JsonList list;
    for (const ProtectedService& service : services_) {
      JsonList probes;
      for (const model::PortProbe& probe : service.probes)
        probes.push_back(parse_json(to_json(probe)).value());
      list.push_back(
          json_with(parse_json(to_json(service.plan)).value(), "Probes", JsonValue(std::move(probes))));
    }
    return JsonValue(JsonMembers{{"Services", JsonValue(std::move(list))}});
  }

 private:
  template <class Predicate>
  [[nodiscard]] bool any(Predicate holds) const {
    return std::ranges::any_of(services_, holds, &ProtectedService::plan);
  }

  // Immediately, because a prompt or a wait may follow.
  void say(const std::string& text) const {
    std::FILE* out = run_.json() ? stderr : stdout;
    fmt::print(out, "{}", text);
    std::fflush(out);
  }

  [[nodiscard]] std::string options() const {
    std::string query;
    if (run_.has("public")) query += "&public";
    if (run_.has("private")) query += "&public=false&except=";
    for (const std::string& network : run_.flags("except")) query += "&except=" + url_escape(network);
    if (run_.has("since")) query += "&since=" + url_escape(run_.flag("since"));
    return run_.has("force") ? query + "&force" : query;
  }

  Status refresh(std::string_view step) {
    for (ProtectedService& service : services_) {
      MESH_TRY(json, client_.get_json(fmt::format("/v1/mesh/protect?service={}&step={}{}",
                                                  url_escape(service.plan.service), step, options())));
      MESH_TRY(plan, read_response<ServicePlan>(json));
      service.plan = std::move(plan);
    }
    return {};
  }

  // Polls until no plan `waits`, or the time is up. A server or the agent may restart meanwhile.
  template <class Predicate>
  Status poll(std::string_view step, Duration limit, Predicate waits) {
    const MonoTime deadline = mono_now() + limit;
    while (true) {
      Status polled = refresh(step);
      const bool transient =
          !polled.ok() && (polled.error().code == Code::Unavailable || polled.error().code == Code::Timeout);
      if ((!transient && (!polled.ok() || !any(waits))) || mono_now() >= deadline) return polled;
      client_.pause(std::clamp<Duration>((deadline - mono_now()) / 200, kProtectPollInterval, seconds(30)));
    }
  }

  // Whether calls may be audited depends on the ports, which a host reports shortly after `adopt`.
  Status await_first_reports() {
    const auto lacks_report = [](const ServicePlan& plan) {
      return plan.stage == ProtectionStage::Open && !plan.pending.empty() && plan.blockers.empty();
    };
    MESH_TRY_STATUS(refresh("observe"));
    if (!any(lacks_report)) return {};
    const Duration limit = std::min(limit_, kFirstReportWait);
    say(fmt::format("Waiting up to {} for the hosts to report their ports\n", format_duration(limit)));
    return poll("observe", limit, lacks_report);
  }

  // A job may have called just before this command. With a gap, the plan is blocked or forced anyway.
  Status await_reports() {
    const auto lags = [this](const ServicePlan& plan) {
      return plan.stage == ProtectionStage::Observed && plan.pending.empty() && plan.gaps.empty() &&
             (plan.observed == Duration() || plan.since + plan.observed < began_);
    };
    if (!any(lags)) return {};
    say("Waiting for the hosts to report the latest calls\n");
    MESH_TRY_STATUS(poll("enforce", limit_, lags));
    if (!any(lags) || run_.has("force")) return {};
    return error(
        Code::Timeout,
        "the hosts have not reported the latest calls within {}, so nothing was changed; check their "
        "agents and clocks, and repeat the command",
        format_duration(limit_));
  }

  Status await_observation(Duration length) {
    const auto too_short = [length](const ServicePlan& plan) {
      return plan.stage == ProtectionStage::Observed && plan.pending.empty() && plan.observed < length;
    };
    MESH_TRY_STATUS(refresh("enforce"));
    if (run_.has("dry-run")) return {};
    if (any(too_short)) {
      say(fmt::format("Waiting until the observation has lasted {}\n", format_duration(length)));
      MESH_TRY_STATUS(poll("enforce", length + limit_, too_short));
    }
    MESH_TRY_STATUS(await_reports());
    MESH_TRY_STATUS(
        poll("enforce", kCallerChangeDelay, [](const ServicePlan& plan) { return !plan.blockers.empty(); }));
    MESH_TRY_STATUS(await_reports());  // a gap may have closed meanwhile
    if (!any(too_short)) return {};
    return error(Code::Timeout,
                 "the observation began again meanwhile, so nothing was changed; repeat the command");
  }

  // Shows the current plans and makes their changes, for all services or for none. False: only --dry-run was
  // asked for.
  Result<bool> carry_out(std::string_view step) {
    std::vector<ServicePlan> plans;
    for (const ProtectedService& service : services_)
      say(protect_plan_text(plans.emplace_back(service.plan)) + "\n");
    print_warnings(needless_opening_warnings(plans, run_.flags("except"), run_.has("public")));
    if (any([](const ServicePlan& plan) { return !plan.blockers.empty(); }))
      return error(Code::Conflict,
                   "nothing was changed; resolve what blocks the plan, and repeat the command");
    if (run_.has("dry-run")) {
      say("nothing was changed\n");
      return false;
    }
    if (any([](const ServicePlan& plan) { return !plan.changes.empty(); }))
      MESH_TRY_STATUS(confirm_and_write(step));
    MESH_TRY_STATUS(await_hosts(step));
    return true;
  }

  Status confirm_and_write(std::string_view step) {
    for (const ProtectedService& service : services_)
      if (!service.plan.changes.empty() && !service.plan.denied.empty())
        return error(Code::Denied, "{}", service.plan.denied);
    const std::vector<ProtectedService> shown = services_;
    MESH_TRY_STATUS(confirm(run_, "Make these changes?"));
    MESH_TRY_STATUS(refresh(step));  // a new caller may have appeared during the prompt
    for (std::size_t i = 0; i < shown.size(); ++i)
      if (change_summaries(shown[i].plan) != change_summaries(services_[i].plan))
        return error(Code::Conflict,
                     "the plan for {} has changed, so nothing was written; repeat the command",
                     shown[i].plan.service);
    for (const ProtectedService& service : services_)
      if (service.plan.request)
        MESH_TRY_STATUS(write(*service.plan.request)
                            .context("while writing the intentions of {}; repeat the command to resume",
                                     service.plan.service));
    return {};
  }

  Status write(const model::PlannedRequest& request) {
    MESH_TRY(response, client_.call(net::HttpMethod::Put, request.path, request.body));
    if (response.body.starts_with("false")) return error(Code::Conflict, "somebody else has changed them");
    return {};
  }

  Status await_hosts(std::string_view step) {
    std::map<std::string, ServicePlan> written;
    for (const ProtectedService& service : services_) written[service.plan.service] = service.plan;
    const auto lags = [&written](const ServicePlan& plan) {
      return plan.stage != written.at(plan.service).next || !plan.pending.empty();
    };
    MESH_TRY_STATUS(poll(step, limit_, lags));
    for (ProtectedService& service : services_) {
      ServicePlan& plan = service.plan;
      if (lags(plan))
        return error(
            Code::Timeout, "the intentions of {} are written, but after {} {}", plan.service,
            format_duration(limit_),
            plan.pending.empty() ? "its stage is not the planned one" : printable(plan.pending.front()));
      // The result describes the step that was taken, not the next one.
      const ServicePlan& taken = written.at(plan.service);
      plan.next = plan.stage;
      plan.changes = taken.changes;
      plan.notes = taken.notes;
      plan.blockers.clear();
    }
    return {};
  }

  void report_stages() const {
    for (const ProtectedService& service : services_) {
      const ProtectionStage stage = service.plan.stage;
      say(printable(fmt::format("{} {}", service.plan.service,
                                stage == ProtectionStage::Open       ? "is no longer protected or observed"
                                : stage == ProtectionStage::Observed ? "is being observed"
                                                                     : "is unchanged")) +
          "\n");
    }
  }

  Result<model::PortProbes> probe_from(const std::string& service, const std::string& node) {
    MESH_TRY(response,
             client_.call(net::HttpMethod::Post, fmt::format("/v1/mesh/protect/verify?service={}&node={}",
                                                             url_escape(service), url_escape(node))));
    MESH_TRY(json, parse_json(response.body).context("while reading the agent's response"));
    return read_response<model::PortProbes>(json);
  }

  // Other hosts try the ports that this one cannot.
  Result<std::vector<model::PortProbe>> probe(const std::string& service) {
    MESH_TRY(local, probe_from(service, ""));
    const auto is_unknown = [](const model::PortProbe& one) {
      return one.result == model::ProbeResult::Unknown;
    };
    for (const std::string& node : local.other_nodes) {
      if (std::ranges::none_of(local.probes, is_unknown)) break;
      const auto remote = probe_from(service, node);
      for (model::PortProbe& one : local.probes) {
        if (!is_unknown(one)) continue;
        if (!remote.ok()) {
          one.why = fmt::format("cannot try from {}: {}", node, remote.error().message);
          continue;
        }
        for (const model::PortProbe& other : remote->probes)
          if (other.node == one.node && other.address == one.address && other.node != node) one = other;
      }
    }
    return std::move(local.probes);
  }

  Status verify() {
    std::string open;
    for (ProtectedService& service : services_) {
      const ServicePlan& plan = service.plan;
      if (plan.is_public) {
        say(printable(plan.service) +
            " is protected only against calls through the mesh; its ports stay open\n");
        continue;
      }
      MESH_TRY(probes,
               probe(plan.service).context("{} is enforced, but could not be verified", plan.service));
      service.probes = std::move(probes);
      const auto has = [&service](model::ProbeResult result) {
        return std::ranges::count(service.probes, result, &model::PortProbe::result) != 0;
      };
      const bool is_open = has(model::ProbeResult::Accepted) || has_open_ports(plan);
      const bool unverified = service.probes.empty() || has(model::ProbeResult::Unknown);
      const std::string_view verdict = is_open ? "is not fully protected, because some of its ports are open"
                                       : unverified
                                           ? "is protected according to its hosts, but not fully verified"
                                           : "is protected";
      say(fmt::format("{} {}\n{}", printable(plan.service), verdict, port_probes_text(service.probes)));
      if (is_open) open = plan.service;
      if (unverified) run_.set_exit(Exit::Unknown);
    }
    if (open.empty()) return {};
    return error(Code::Conflict, "{} still accepts direct connections; run 'meshctl doctor' on its hosts",
                 open);
  }

  Invocation& run_;
  Client& client_;
  Duration limit_;
  WallTime began_ = wall_now();
  std::vector<ProtectedService> services_;
};

Result<std::optional<Duration>> observation_length(const Invocation& run) {
  if (!run.has("for")) return std::optional<Duration>();
  const auto length = parse_duration(run.flag("for"));
  if (length && *length >= Duration() && *length < model::kFlowKept) return length;
  return error(Code::Invalid, "--for: '{}' is not a duration below 30 days, such as 10m or 7d",
               run.flag("for"));
}

Status check_protect_flags(const Invocation& run) {
  const std::pair<std::string_view, std::string_view> exclusive[] = {
      {"undo", "observe"}, {"undo", "for"},    {"undo", "public"},    {"undo", "private"},
      {"undo", "except"},  {"observe", "for"}, {"public", "private"}, {"public", "except"}};
  for (const auto& [one, other] : exclusive)
    if (run.has(one) && run.has(other))
      return error(Code::Invalid, "--{} and --{} cannot be combined", one, other);
  MESH_TRY_STATUS(reject_empty_flag(run, "since"));
  return reject_empty_flag(run, "except");
}

Status run_protect(Invocation& run) {
  MESH_TRY_STATUS(check_protect_flags(run));
  MESH_TRY(observation, observation_length(run));
  MESH_TRY(limit, run.timeout(kProtectHostsWait));
  MESH_TRY(client, run.make_client(kProtectRequestTimeout));
  client->set_timeout(kProtectRequestTimeout);
  // Without a service, an agent that has the route rejects the request with another status.
  if (const auto probe = client->get_json("/v1/mesh/protect");
      !probe.ok() && probe.error().code == Code::NotFound)
    return error(Code::Unsupported, "the local agent runs an older release; upgrade and restart it");
  ProtectRun protect(run, *client, limit);
  const Status status = run.has("undo") ? protect.undo() : protect.protect(observation);
  if (!run.json()) return status;
  if (!status.ok() && status.error().code != Code::Conflict && status.error().code != Code::Timeout)
    return status;
  run.print_json(protect.json());
  if (status.ok()) return {};
  fmt::print(stderr, "meshctl: {}\n", printable(status.error().message));
  run.set_exit(exit_of(status.error().code));
  return {};
}

}  // namespace

std::vector<Command> protect_commands() {
  return {
      {.path = "protect",
       .summary = "Allow a service's observed callers, and close its ports",
       .details = "The first run begins to observe the service's callers, including those that bypass\n"
                  "the mesh. A later run allows the services among them, denies all other callers,\n"
                  "closes the ports and verifies that from another host. It shows its plan first, and\n"
                  "changes nothing while a caller would be cut off or the record is incomplete. It\n"
                  "never adds a rule for a whole host.\n\n"
                  "Exits with 1 if the plan is blocked, 6 if a host does not confirm it, 7 if only the\n"
                  "observation has begun without --observe, and 9 if the ports could not be verified.\n"
                  "Requires write access to the service's intentions. See docs/onboarding.md.",
       .arguments = {{.name = "SERVICE", .help = "services that have been adopted", .rest = true}},
       .flags = {{.name = "observe", .help = "only begin to observe"},
                 {.name = "for",
                  .value = "TIME",
                  .help = "wait until the observation has lasted this long, then enforce"},
                 {.name = "public", .help = "enforce intentions, but leave the ports open"},
                 {.name = "except",
                  .value = "NETWORK",
                  .help = "address or network that may still connect directly; replaces the stored list",
                  .repeated = true},
                 {.name = "private", .help = "withdraw an earlier --public or --except"},
                 {.name = "since",
                  .value = "TIME",
                  .help = "disregard blocking callers and losses older than this"},
                 {.name = "force", .help = "proceed even if callers may be cut off"},
                 {.name = "undo", .help = "reopen the ports and restore the earlier intentions"},
                 {.name = "dry-run", .help = "show the callers and the plan, and change nothing"},
                 {.name = "yes", .help = "do not prompt for confirmation"}},
       .examples = {{"meshctl protect --observe db", "begin to record the callers of db"},
                    {"meshctl protect db --except 10.0.9.5", "enforce, but let a monitor connect directly"},
                    {"meshctl protect --undo db", "restore the earlier state"}},
       .run = run_protect}};
}

}  // namespace mesh::cli
