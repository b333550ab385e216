// meshctl drain and undrain: maintenance mode from any host, with a preview and a wait.
#include "model/service/drain.h"

#include <functional>

#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/drain/drain_report.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/catalog/catalog.h"
#include "model/telemetry/flow.h"

namespace mesh::cli {
namespace {

constexpr Duration kDrainWait = minutes(5);
constexpr Duration kUndrainWait = minutes(1);
constexpr Duration kDrainRequestTimeout = seconds(30);      // an undrain waits for checks
constexpr Duration kDrainPollInterval = milliseconds(250);  // each poll visits all of the host's connections
constexpr Duration kDrainProgressAfter = seconds(15);

struct DrainWait {
  std::function<std::optional<DrainObstacle>(const model::DrainStatus&)> obstacle;
  Duration limit{};
  Duration sampled_quiet{};  // for how long there must be no obstacle, if the agent has no evidence
};

// The instance or host that a command is about, and its latest state.
class DrainTarget {
 public:
  DrainTarget(std::unique_ptr<Client> client, std::optional<Duration> quiet_period)
      : client_(std::move(client)), quiet_period_(quiet_period) {}

  // Without a node, prefers this host's instance of the service, and otherwise requires that it has only one.
  [[nodiscard]] Status select(const std::string& service, const std::string& node) {
    MESH_TRY_STATUS(require_drain_support(*client_, "use 'meshctl maint'"));
    service_ = service;
    node_ = node;
    Status found = refresh();
    if (found.ok() || !node.empty() || found.error().code != Code::NotFound) return found;
    MESH_TRY(places, find_instances(*client_, service));
    if (places.empty()) {
      if (is_catalog_node(*client_, service))
        return error(Code::NotFound, "'{0}' is a node, not a service; use --node {0} for the whole host",
                     service);
      const std::string unknown = unknown_target_warning(*client_, service);
      return error(
          Code::NotFound, "{} (select a host with --node)",
          unknown.empty() ? fmt::format("'{}' has no instance that an agent runs", service) : unknown);
    }
    if (places.size() > 1) {
      std::string choices;
      for (const InstancePlace& place : places)
        choices += "\n  " + printable(fmt::format("{} --node {}", place.id, place.node));
      return error(Code::Invalid, "{} has {} instances; choose one:{}", service, places.size(), choices);
    }
    service_ = places.front().id;
    node_ = places.front().node;
    return refresh();
  }

  // Like select(), but an application that deregisters when it stops has `limit` to register again.
  [[nodiscard]] Status select_when_registered(const std::string& service, const std::string& node,
                                              Duration limit) {
    const MonoTime deadline = mono_now() + limit;
    Status found = select(service, node);
    const auto is_absent = [&found] { return !found.ok() && found.error().code == Code::NotFound; };
    if (!is_absent() || service.empty() || (node.empty() && is_catalog_node(*client_, service))) return found;
    fmt::print(stderr, "{}\nwaiting up to {} for it to register\n", printable(found.error().message),
               format_duration(limit));
    while (is_absent() && mono_now() < deadline) {
      client_->pause(kDrainPollInterval);
      found = select(service, node);
    }
    return found;
  }

  [[nodiscard]] Status refresh() { return request(net::HttpMethod::Get, "drain?"); }

  // `route` ends in ? or &.
  [[nodiscard]] Status request(net::HttpMethod method, std::string_view route) {
    const std::string path = fmt::format("/v1/mesh/{}node={}{}", route, url_escape(node_),
                                         service_.empty() ? "" : "&service=" + url_escape(service_));
    MESH_TRY(response, client_->call(method, path));
    MESH_TRY(json, parse_json(response.body).context("while reading the agent's response"));
    MESH_TRY(status, read_response<model::DrainStatus>(json));
    if (status.evidence && quiet_period_) model::judge_drain(*status.evidence, quiet_period_);
    json_ = std::move(json);
    status_ = std::move(status);
    return {};
  }

  // Polls until there is no obstacle. A quiet period that began within the limit may end after it. An agent
  // may restart meanwhile, and so may an application that is being restored.
  [[nodiscard]] Status await(const DrainWait& wait) {
    const bool drained = status_.drained;
    const MonoTime start = mono_now();
    MonoTime clear_since = start;
    bool has_reported = false;
    for (Status polled;; polled = refresh()) {
      if (!polled.ok() && !is_transient(polled.error().code, drained)) return polled;
      if (status_.drained != drained)
        return error(Code::Conflict, "another client has {} {} meanwhile; see 'meshctl history'",
                     drained ? "restored" : "drained", name());
      auto why = status_.published ? wait.obstacle(status_)
                                   : DrainObstacle{"the servers have not received the change"};
      if (!polled.ok()) why = DrainObstacle{polled.error().message};
      const MonoTime now = mono_now();
      if (!why && (status_.evidence || now - clear_since >= wait.sampled_quiet)) return {};
      if (why && now - why->ago >= start + wait.limit)
        return error(Code::Timeout, "{} is {}, but after {} {}", name(),
                     drained ? "in maintenance mode" : "out of maintenance mode", format_duration(wait.limit),
                     why->text);
      if (why && now - why->ago >= start + kDrainProgressAfter && !std::exchange(has_reported, true))
        fmt::print(stderr, "still waiting: {}\n", why->text);
      client_->pause(kDrainPollInterval);
      if (why) clear_since = mono_now();
    }
  }

  [[nodiscard]] Client& client() { return *client_; }
  [[nodiscard]] bool is_host() const { return service_.empty(); }
  [[nodiscard]] std::string name() const {
    return printable(is_host() ? status_.node : fmt::format("{} on {}", service_, status_.node));
  }
  [[nodiscard]] const model::DrainStatus& status() const { return status_; }
  [[nodiscard]] const JsonValue& json() const { return json_; }

 private:
  static bool is_transient(Code code, bool drained) {
    return code == Code::Unavailable || code == Code::Timeout || (code == Code::NotFound && !drained);
  }

  std::unique_ptr<Client> client_;
  std::optional<Duration> quiet_period_;  // replaces the agent's
  std::string service_;
  std::string node_;
  model::DrainStatus status_;
  JsonValue json_;
};

Result<std::optional<Duration>> drain_quiet_period(const Invocation& run) {
  // Direct clients do not follow a drain either.
  if (!run.has("quiet-period"))
    return run.has("strict") ? std::optional(model::kLongDrainQuietPeriod) : std::nullopt;
  const auto period = parse_duration(run.flag("quiet-period"));
  if (period && *period >= model::kDrainQuietPeriod && *period <= model::kDrainWatchTime) return period;
  return error(Code::Invalid, "--quiet-period: '{}' is not a duration from {} to {}",
               run.flag("quiet-period"), format_duration(model::kDrainQuietPeriod),
               format_duration(model::kDrainWatchTime));
}

// An unset shell variable must not turn an instance into its host, or one host into another.
Result<DrainTarget> select_drain_target(const Invocation& run, Duration registration_wait = {}) {
  MESH_TRY_STATUS(reject_empty_flag(run, "node"));
  const std::string service = run.argument_count() == 0 ? "" : run.argument(0);
  if (service.empty() && (run.argument_count() != 0 || !run.has("node")))
    return error(Code::Invalid, "specify a SERVICE, or only --node NAME for a whole host");
  MESH_TRY(quiet_period, drain_quiet_period(run));
  MESH_TRY(client, run.make_client(kDrainRequestTimeout));
  client->set_timeout(kDrainRequestTimeout);
  DrainTarget target(std::move(client), quiet_period);
  const std::string node = run.flag("node");
  MESH_TRY_STATUS(registration_wait == Duration{}
                      ? target.select(service, node)
                      : target.select_when_registered(service, node, registration_wait));
  return target;
}

void print_drain_caveats(const model::DrainStatus& status) {
  print_warnings(drain_warnings(status));
  fmt::print(stderr, "{}", drain_members_text(status));
}

Result<std::vector<std::string>> nodes_without_agent(Client& client) {
  MESH_TRY(checks, client.get_json("/v1/health/state/critical?stale"));
  std::vector<std::string> nodes;
  for (const JsonValue& check : checks.items())
    if (check.string_at("CheckID") == model::kSerfHealth) nodes.push_back(check.string_at("Node"));
  return nodes;
}

// Agents report a known caller once a minute, so the last minute's callers need a longer period.
Result<model::FlowsResponse> recent_callers(Client& client, const model::DrainStatus& status) {
  const std::string service = status.instances.size() == 1 ? status.instances.front().service : "";
  MESH_TRY(json, client.get_json("/v1/mesh/flows?since=2m&service=" + url_escape(service)));
  return read_response<model::FlowsResponse>(json);
}

// A preview is one reading by the target's agent. Adds what the cluster knows, and says what nobody watched.
void print_preview_caveats(DrainTarget& target) {
  print_drain_caveats(target.status());
  const auto record = recent_callers(target.client(), target.status());
  print_warnings(record.ok()
                     ? recorded_direct_warnings(target.status(), record->direct)
                     : std::vector{"the record of callers could not be read: " + record.error().message});
  const auto stopped = nodes_without_agent(target.client());
  print_warnings(stopped.ok()
                     ? stopped_agent_warnings(*stopped)
                     : std::vector{"the callers' agents could not be checked: " + stopped.error().message});
  if (target.status().evidence)
    fmt::print(stderr,
               "note: the agent watches short calls only for a minute after each drain or preview, so a "
               "first preview can miss them; repeat it within that minute\n");
}

Status await_drain(Invocation& run, DrainTarget& target, Duration limit) {
  if (terminal().interactive) fmt::print(stderr, "waiting for the calls to {} to finish\n", target.name());
  MESH_TRY(period, drain_quiet_period(run));
  const Duration sampled_quiet = period.value_or(model::kDrainQuietPeriod);
  const auto obstacle = [strict = run.has("strict")](const model::DrainStatus& status) {
    return drain_obstacle(status, strict);
  };
  Status finished = target.await({obstacle, limit, sampled_quiet});
  print_drain_caveats(target.status());
  if (!finished.ok()) return finished;
  if (run.has("strict"))
    fmt::print(stderr, "note: short direct connections from the instance's own host cannot always be seen\n");
  run.show(target.json(), target.status().evidence
                              ? fmt::format("{} is drained\n", target.name())
                              : fmt::format("{} is in maintenance mode, and no open call was seen for {}\n",
                                            target.name(), format_duration(sampled_quiet)));
  return {};
}

Status run_drain(Invocation& run) {
  MESH_TRY(limit, run.timeout(kDrainWait));
  if (run.has("no-wait") && (run.has("strict") || run.has("quiet-period")))
    return error(Code::Invalid, "--strict and --quiet-period apply to the wait; omit them or --no-wait");
  MESH_TRY(target, select_drain_target(run));
  if (const auto spots = drain_blind_spots(target.status()); run.has("strict") && !spots.empty())
    return error(Code::Unsupported, "--strict cannot verify a drain of {}, so nothing was changed; {}",
                 target.name(), spots.front());
  if (run.has("dry-run")) {
    print_preview_caveats(target);
    run.show(target.json(), drain_effect_text(target.status()) + "nothing was changed\n");
    return {};
  }
  const bool is_last = !target.status().drained && !target.status().last_of.empty();
  if (is_last) {
    fmt::print(stderr, "{}", drain_effect_text(target.status()));
    if (!run.has("yes") && !can_prompt(run))
      return error(Code::Conflict, "{} was not drained; add a healthy instance first, or use --yes",
                   target.name());
    MESH_TRY_STATUS(confirm_on_terminal(run, fmt::format("Drain {} anyway?", target.name())));
  }
  const std::string reason =
      run.has("reason") ? fmt::format("reason={}&", url_escape(run.flag("reason"))) : "";
  MESH_TRY_STATUS(
      target.request(net::HttpMethod::Post, fmt::format("drain?{}{}", is_last ? "force&" : "", reason)));
  if (run.has("no-wait")) {
    run.show(target.json(), fmt::format("{} is draining\n", target.name()));
    return {};
  }
  return await_drain(run, target, limit);
}

Status run_undrain(Invocation& run) {
  MESH_TRY(limit, run.timeout(kUndrainWait));
  MESH_TRY(target, select_drain_target(run, run.has("no-wait") ? Duration{} : limit));
  MESH_TRY_STATUS(target.request(net::HttpMethod::Post, run.has("no-wait") ? "undrain?force&" : "undrain?"));
  const std::string node = printable(target.status().node);
  for (const model::DrainInstance& row : target.status().instances) {
    if (!row.drained) continue;
    if (!target.is_host())
      return error(Code::Conflict,
                   "{} gets no calls while its host is drained; run 'meshctl undrain --node {}'",
                   target.name(), node);
    print_warnings(
        {fmt::format("{0} was drained separately; run 'meshctl undrain {0} --node {1}'", row.id, node)});
  }
  if (!run.has("no-wait")) MESH_TRY_STATUS(target.await({undrain_obstacle, limit}));
  run.show(target.json(), fmt::format("{} is {}\n", target.name(),
                                      run.has("no-wait") ? "out of maintenance mode" : "back in service"));
  return {};
}

}  // namespace

Status require_drain_support(Client& client, std::string_view instead) {
  const auto probe = client.get_json("/v1/mesh/ui");
  if (!probe.ok() && probe.error().code == Code::Denied) return {};  // blocked; the request itself will tell
  if (!probe.ok() && probe.error().code != Code::NotFound) return probe.error();
  if (probe.ok() && probe->find("Domain") != nullptr) return {};
  return error(Code::Unsupported, "the local agent runs an older release; upgrade and restart it, or {}",
               instead);
}

Result<std::vector<InstancePlace>> find_instances(Client& client, const std::string& name) {
  const auto list = [&client](const std::string& service, const std::string& id,
                              std::vector<InstancePlace>& places) -> Status {
    MESH_TRY(rows, client.get_json(fmt::format("/v1/catalog/service/{}?stale", url_escape(service))));
    for (const JsonValue& row : rows.items())
      if (row.string_at("ServiceOwner") == "agent" && (id.empty() || row.string_at("ServiceID") == id))
        places.push_back({row.string_at("ServiceID"), row.string_at("Node")});
    return {};
  };
  std::vector<InstancePlace> places;
  MESH_TRY_STATUS(list(name, {}, places));
  if (!places.empty()) return places;
  const std::string filter = "ServiceID == " + json_text(JsonValue(name));
  MESH_TRY(services, client.get_json("/v1/catalog/services?stale&filter=" + url_escape(filter)));
  for (const auto& service : services.members()) MESH_TRY_STATUS(list(service.first, name, places));
  return places;
}

std::vector<Command> drain_commands() {
  const std::vector<Argument> service = {{.name = "SERVICE",
                                          .help = "service name or instance ID; omit it for the whole host",
                                          .optional = true}};
  const Flag node = {
      .name = "node", .value = "NAME", .help = "the host (default: this one, or the only instance's)"};
  const Flag no_wait = {.name = "no-wait", .help = "return immediately"};
  return {
      {.path = "drain",
       .summary = "Stop new calls to an instance or host, and wait for open ones",
       .details = "Sets maintenance mode, which lasts through restarts until 'meshctl undrain', and\n"
                  "waits until no call is open and none has begun for the quiet period. Calls are\n"
                  "never cut: after --timeout, it names the callers, exits with 6 and the mode stays on.\n"
                  "Draining a service's last healthy instance needs confirmation or --yes.\n"
                  "Clients that bypass the mesh are named in a warning, and awaited only with --strict.\n"
                  "Connections between the service's own members are listed, but not awaited.\n\n"
                  "Requires service:write for an instance, and node:write for a host. On another\n"
                  "host, that needs a token, or root on a server. See docs/deployments.md.",
       .arguments = service,
       .flags = {node,
                 {.name = "reason", .value = "TEXT", .help = "note shown in the health check"},
                 {.name = "dry-run", .help = "show the effect and change nothing"},
                 {.name = "strict",
                  .help = "also wait for clients that bypass the mesh, and fail if they cannot be seen"},
                 {.name = "quiet-period",
                  .value = "TIME",
                  .help = "required time without a call (default: 2s, or 10s if callers can stay)"},
                 no_wait},
       .examples = {{"meshctl drain orders --node host-b", "take one instance out of service"},
                    {"meshctl drain --node host-b --reason 'kernel upgrade'",
                     "drain every instance on a host"}},
       .run = run_drain},
      {.path = "undrain",
       .summary = "Restore a drained instance or host, and wait until its checks pass",
       .details = "The agent first runs the health checks again, so that an application that is\n"
                  "still starting gets no calls. --no-wait skips that too. If the checks still fail\n"
                  "after --timeout, it exits with 6 and maintenance mode stays off.\n"
                  "If the instance is not registered, it first waits up to --timeout for it.",
       .arguments = service,
       .flags = {node, no_wait, {.name = "yes", .help = "accepted as in drain; undrain never prompts"}},
       .examples = {{"meshctl undrain orders --node host-b", "return the instance to service"}},
       .run = run_undrain}};
}

}  // namespace mesh::cli
