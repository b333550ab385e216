// `meshctl migrate`: the stages of a migration from Consul.
#include <fmt/ranges.h>

#include <set>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/migrate/consul_reader.h"
#include "cli/migrate/consul_snapshot.h"
#include "cli/migrate/importer.h"
#include "cli/migrate/mirror.h"
#include "cli/output.h"
#include "model/policy/rule_source.h"

namespace mesh::cli {
namespace {

using model::MigrationPhase;

constexpr Duration kMigrateTimeout = minutes(1);
constexpr Duration kSyncReportInterval = seconds(30);
constexpr std::size_t kMigrateRowsShown = 50;

#define MESH_MIGRATE_OUTPUT_FIELDS(F)                      \
  F(1, MapOf<std::uint64_t>, counts, "Counts", "")         \
  F(2, std::uint64_t, changes, "Changes", "")              \
  F(3, ListOf<std::string>, hosts, "HostsToMove", "")      \
  F(4, ListOf<MigrationFinding>, findings, "Findings", "") \
  F(5, ListOf<std::string>, differences, "Differences", "")
struct MigrateOutput {
  MESH_MESSAGE(MigrateOutput, MESH_MIGRATE_OUTPUT_FIELDS)
};
MESH_MESSAGE_TABLE(MigrateOutput, MESH_MIGRATE_OUTPUT_FIELDS)

std::string counts_table(const MapOf<std::uint64_t>& counts) {
  Table table({"KIND", "COUNT"});
  for (const auto& [kind, count] : counts) table.add({kind, std::to_string(count)});
  return table.text();
}

std::string finding_line(const MigrationFinding& finding) {
  return printable(escape_invalid_utf8(
      fmt::format("{}: {}: {}", enum_text(finding.severity), finding.object, finding.message)));
}

class MigrateRun {
 public:
  MigrateRun(Invocation& run, Client& mesh)
      : run_(run), mesh_(mesh), consul_(mesh.loop(), mesh.timeout()), reader_(consul_), importer_(mesh) {}

  Status plan();
  Status import();
  Status sync();
  Status hold();
  Status verify();
  Status cutover();
  Status status();

 private:
  Result<Duration> duration_flag(std::string_view name, std::string_view otherwise) const;
  Status connect() { return consul_.configure(run_.flag("consul"), run_.flag("consul-token-file")); }
  Status compare_live();
  Status compare_source();
  Status check_findings() const;
  Status sync_once();
  Result<std::set<std::string>> find_differences();
  Status check_consul_is_idle() const;
  Status copy_last_changes();
  void show(std::size_t changes, std::string_view conclusion, const std::set<std::string>& differences = {});

  Invocation& run_;
  Client& mesh_;
  ConsulClient consul_;
  ConsulReader reader_;
  Importer importer_;
  model::Migration reported_;
  MonoTime reported_at_;
  std::size_t rows_shown_ = kMigrateRowsShown;
};

Result<Duration> MigrateRun::duration_flag(std::string_view name, std::string_view otherwise) const {
  const auto value = parse_duration(run_.flag(name, otherwise));
  if (value && *value >= milliseconds(100) && *value <= hours(24)) return *value;
  return error(Code::Invalid, "--{}: '{}' is not a duration from 100ms to 24h", name, run_.flag(name));
}

Status MigrateRun::compare_live() {
  MESH_TRY_STATUS(reader_.read_all());
  return importer_.compare(reader_.data());
}

Status MigrateRun::compare_source() {
  if (run_.argument_count() == 0) {
    MESH_TRY_STATUS(connect());
    MESH_TRY_STATUS(reader_.read_all());
    reader_.read_inventory();
    return importer_.compare(reader_.data());
  }
  if (run_.has("consul")) return error(Code::Invalid, "specify either a snapshot file or --consul");
  const std::string& path = run_.argument(0);
  MESH_TRY(file, read_input_file(path, ByteCount(kConsulSnapshotBytesMax)));
  auto data = read_consul_snapshot(file);
  if (!data.ok()) return error(Code::Invalid, "{}: {}", path, data.error().message);
  data->source = printable(path);
  return importer_.compare(*data);
}

Status MigrateRun::check_findings() const {
  const Converted& wanted = importer_.plan().wanted;
  if (const MigrationFinding* blocker = wanted.first(MigrationSeverity::Blocker))
    return error(Code::Precondition, "{} ('meshctl migrate plan' lists all findings)",
                 finding_line(*blocker));
  const MigrationFinding* lost = wanted.first(MigrationSeverity::Unsupported);
  if (lost == nullptr || run_.has("skip-unsupported")) return {};
  return error(Code::Precondition,
               "{} (review 'meshctl migrate plan', then fix these or pass --skip-unsupported)",
               finding_line(*lost));
}

void MigrateRun::show(std::size_t changes, std::string_view conclusion,
                      const std::set<std::string>& differences) {
  const Converted& wanted = importer_.plan().wanted;
  const MigrateOutput output{importer_.summary().counts,
                             changes,
                             {wanted.hosts_to_move.begin(), wanted.hosts_to_move.end()},
                             wanted.findings,
                             {differences.begin(), differences.end()}};
  if (run_.json()) return run_.print(to_json(output) + "\n");
  run_.print(counts_table(output.counts) + "\n");
  std::vector<std::string> lines = output.differences;
  for (const MigrationFinding& finding : output.findings) lines.push_back(finding_line(finding));
  for (std::size_t i = 0; i < std::min(lines.size(), rows_shown_); ++i)
    run_.print(printable(lines[i]) + "\n");
  if (lines.size() > rows_shown_)
    run_.print(fmt::format("... and {} more; --json lists all\n", lines.size() - rows_shown_));
  if (!output.hosts.empty()) run_.print(fmt::format("Hosts to move: {}\n", fmt::join(output.hosts, ", ")));
  run_.print(fmt::format("{}\n", conclusion));
}

Status MigrateRun::plan() {
  MESH_TRY_STATUS(compare_source());
  const bool ready = check_findings().ok();
  rows_shown_ = SIZE_MAX;
  show(importer_.pending(),
       ready ? fmt::format("Ready: an import would make {} changes", importer_.pending())
             : "Not ready: fix every blocker, and fix unsupported objects or pass --skip-unsupported");
  if (!ready) run_.set_exit(Exit::Error);
  return {};
}

Status MigrateRun::import() {
  MESH_TRY_STATUS(compare_source());
  MESH_TRY_STATUS(check_findings());
  const std::size_t changes = importer_.pending();
  MESH_TRY_STATUS(importer_.write());
  MESH_TRY_STATUS(importer_.record(importer_.summary()));
  for (const MigrationFinding& finding : importer_.plan().wanted.findings)
    if (finding.severity == MigrationSeverity::Unsupported)
      print_warnings({"skipped as " + finding_line(finding)});
  if (importer_.plan().wanted.first(MigrationSeverity::Note) != nullptr)
    print_warnings(
        {"some imported objects behave differently in the mesh; review the notes of 'meshctl migrate plan'"});
  show(changes,
       fmt::format("Imported {} changes. Keys are read-only in the mesh until 'meshctl migrate cutover{}'",
                   changes, run_.argument_count() == 0 ? "" : " --offline"));
  return {};
}

// A failure in one direction, or for one node, does not hold up the rest.
Status MigrateRun::sync_once() {
  MESH_TRY_STATUS(compare_live());
  Status mirrored;
  const auto writes = mirror_to_consul(reader_.data(), importer_.catalog(), wall_now());
  for (const ConsulWrite& write : writes)
    if (Status done = consul_.put(write.path, write.body); !done.ok())
      mirrored = std::move(done).context("node {}", write.node);
  const std::size_t keys = importer_.key_plan().writes.size() + importer_.key_plan().removals.size();
  Status copied = importer_.write();
  model::Migration report = importer_.summary();
  if (report.problem.empty() && !mirrored.ok()) report.problem = mirrored.error().message;
  report.source_index = reported_.source_index;  // a new index alone is not worth a report
  if (copied.ok() && (report != reported_ || mono_now() >= reported_at_ + kSyncReportInterval)) {
    report.source_index = importer_.summary().source_index;
    copied = importer_.record(report);
    reported_ = copied.ok() ? report : model::Migration();
    reported_at_ = mono_now();
  }
  if (!copied.ok()) {
    importer_.forget_keys();
    return copied;
  }
  if (const std::size_t changes = keys + importer_.plan().changes.size(); changes + writes.size() != 0)
    fmt::print(stderr, "Changes copied: {} to the mesh, {} to Consul. Hosts to move: {}\n", changes,
               writes.size(), report.consul_hosts);
  return mirrored;
}

Status MigrateRun::sync() {
  MESH_TRY(interval, duration_flag("interval", "1s"));
  MESH_TRY_STATUS(connect());
  std::set<std::string> logged;
  for (bool first = true;; first = false, mesh_.pause(interval)) {
    const auto state = mesh_.get_json("/v1/mesh/migration");
    if (!state.ok() && first) return state.error();
    const std::string phase = state.ok() ? state->string_at("Phase") : "";
    if (phase == enum_text(MigrationPhase::Complete)) return status();
    if (phase == enum_text(MigrationPhase::None))
      return error(Code::Precondition, "run 'meshctl migrate import' first");
    const Status round = state.ok() ? sync_once() : state.error();
    if (first && !round.ok() && (round.error().code == Code::Denied || !reader_.data().policy))
      return round.error();
    std::set<std::string> lines{!round.ok()                 ? "Retrying: " + round.error().message
                                : reported_.problem.empty() ? "In sync with " + consul_.name()
                                                            : reported_.problem};
    for (const MigrationFinding& finding : importer_.plan().wanted.findings)
      if (finding.severity == MigrationSeverity::Unsupported) lines.insert(finding_line(finding));
    for (const std::string& line : lines)
      if (!logged.contains(line)) fmt::print(stderr, "{}\n", line);
    logged = std::move(lines);
  }
}

Status MigrateRun::hold() {
  MESH_TRY(duration, duration_flag("for", "10m"));
  MESH_TRY_STATUS(connect());
  MESH_TRY(before, read_mesh_catalog(mesh_));
  if (migration_phase(before.cluster()) != MigrationPhase::Copying)
    return error(Code::Precondition, "no migration is in progress");
  MESH_TRY_STATUS(reader_.read_settings());
  MESH_TRY_STATUS(reader_.read_nodes());
  const WallTime until = std::chrono::ceil<seconds>(wall_now() + duration);
  MESH_TRY(held, hold_node(reader_.data(), run_.argument(0), run_.flag("as"), until));
  for (const ConsulWrite& write : held.writes) MESH_TRY_STATUS(consul_.put(write.path, write.body));
  const std::size_t count = held.node.services.size();
  for (const MonoTime deadline = mono_now() + mesh_.timeout(); count != 0; mesh_.pause(milliseconds(200))) {
    MESH_TRY(catalog, read_mesh_catalog(mesh_));
    const model::Node* copy = catalog.node_by_name(held.node.node.name);
    if (copy != nullptr && catalog.instances_on(copy->id).size() == count) break;
    if (mono_now() >= deadline)
      return error(Code::Timeout,
                   "the hold has not reached the mesh; start 'meshctl migrate sync' and try again");
  }
  run_.show(JsonValue(JsonMembers{{"Instances", JsonValue(count)}, {"Until", JsonValue(format_time(until))}}),
            fmt::format("Instances held until {}: {}. You can stop Consul on {} now\n", format_time(until),
                        count, run_.argument(0)));
  return {};
}

Result<std::set<std::string>> MigrateRun::find_differences() {
  importer_.forget_keys();
  MESH_TRY_STATUS(compare_source());
  std::set<std::string> found;
  for (const model::KvEntry& entry : importer_.key_plan().writes)
    found.insert("missing or different in the mesh: key " + entry.key);
  for (const std::string& key : importer_.key_plan().removals) found.insert("only in the mesh: key " + key);
  for (const model::MigrationItem& item : importer_.plan().changes)
    found.insert((item.remove ? "only in the mesh: " : "missing or different in the mesh: ") +
                 item_name(item));
  if (run_.argument_count() != 0) return found;
  for (const ConsulWrite& write : mirror_to_consul(reader_.data(), importer_.catalog(), wall_now()))
    found.insert("out of date in Consul: node " + write.node);
  // Each system evaluates the pair of every rule, including rules that exist only in the mesh.
  const auto probe = [](const std::string& name) {
    return name == model::kAnyService ? "any-other-service" : url_escape(name);
  };
  for (const model::Intention* rule : importer_.catalog().intentions()) {
    if (rule->source.starts_with("node/") || !rule->permissions.empty() || rule->jwt) continue;
    if (model::is_principal_source(rule->source)) continue;               // Consul has no people
    if (model::RuleSource::parse(rule->source).is_qualified()) continue;  // Consul cannot check a peer
    const std::string path = fmt::format("connect/intentions/check?source={}&destination={}",
                                         probe(rule->source), probe(rule->destination));
    auto verdict = consul_.get(path);
    if (failed_with(verdict, kConnectDisabled)) break;
    MESH_TRY(theirs, std::move(verdict));
    MESH_TRY(ours, mesh_.get_json("/v1/" + path));
    if (const bool allowed = ours.at("Allowed").boolean() == true;
        theirs.body.at("Allowed").boolean() != allowed)
      found.insert(fmt::format("{} only in the mesh: {} -> {}", allowed ? "allowed" : "denied", rule->source,
                               rule->destination));
  }
  return found;
}

Status MigrateRun::verify() {
  constexpr int kRechecks = 2;
  MESH_TRY(differences, find_differences());
  // A change that sync is about to copy is not a difference.
  for (int i = 0; i < kRechecks && !differences.empty() && run_.argument_count() == 0; ++i) {
    mesh_.pause(seconds(2));
    MESH_TRY(again, find_differences());
    std::erase_if(differences, [&again](const std::string& one) { return !again.contains(one); });
  }
  const bool complete = check_findings().ok();
  show(differences.size(),
       !differences.empty() ? fmt::format("Differences: {}", differences.size())
       : complete           ? "No differences"
                            : "Some objects cannot be copied",
       differences);
  if (!differences.empty() || !complete) run_.set_exit(Exit::Error);
  return {};
}

Status MigrateRun::check_consul_is_idle() const {
  for (const auto& [key, entry] : *reader_.data().keys)
    if (!entry.session.empty())
      return error(Code::Precondition,
                   "session {} still holds the lock {} in Consul; stop its application first",
                   printable(entry.session), printable(key));
  const auto& hosts = importer_.plan().wanted.hosts_to_move;
  if (hosts.empty() || run_.has("abandon-hosts")) return check_findings();
  return error(Code::Precondition,
               "these hosts still have services in Consul: {}; move them, or pass --abandon-hosts to drop "
               "their services from the mesh",
               fmt::join(hosts, ", "));
}

Status MigrateRun::copy_last_changes() {
  MESH_TRY(quiet, duration_flag("quiet-period", "10s"));
  MESH_TRY_STATUS(compare_source());
  MESH_TRY_STATUS(check_consul_is_idle());
  const std::uint64_t index = reader_.data().key_index;
  MESH_TRY_STATUS(importer_.write());
  fmt::print(stderr, "Watching Consul for writes for {}\n", format_duration(quiet));
  mesh_.pause(quiet);
  MESH_TRY_STATUS(compare_live());
  MESH_TRY_STATUS(check_consul_is_idle());
  if (reader_.data().key_index != index) {
    const KeyPlan& keys = importer_.key_plan();
    const std::string key = !keys.writes.empty()     ? keys.writes.back().key
                            : !keys.removals.empty() ? keys.removals.back()
                                                     : "a temporary key";
    return error(Code::Precondition, "an application is still writing to Consul ({}); stop it and try again",
                 key);
  }
  return importer_.write();
}

Status MigrateRun::cutover() {
  MESH_TRY(catalog, read_mesh_catalog(mesh_));
  const MigrationPhase phase = migration_phase(catalog.cluster());
  if (phase == MigrationPhase::None) return error(Code::Precondition, "run 'meshctl migrate import' first");
  if (phase == MigrationPhase::Complete) return status();
  const bool offline = run_.has("offline");
  model::Migration report = *catalog.cluster()->migration;
  if (offline) {
    const std::string last = report.synced_at ? "Changes in Consul since the last copy will be missing."
                                              : "The import did not finish, so data is missing.";
    MESH_TRY_STATUS(confirm(run_, last + " End the migration?"));
    // An unfinished import has no counts, and Consul's permissions apply only if tokens are counted.
    if (!report.synced_at)
      for (const model::AclObjectPtr& token : catalog.acl_objects(model::AclKind::Token))
        if (token->imported) ++report.counts["token"];
  } else {
    MESH_TRY_STATUS(copy_last_changes());
    report = importer_.summary();
  }
  report.phase = MigrationPhase::Complete;
  MESH_TRY_STATUS(offline ? send_batch(mesh_, {.report = report}) : importer_.record(report));
  return status();
}

Status MigrateRun::status() {
  MESH_TRY(json, mesh_.get_json("/v1/mesh/migration"));
  MESH_TRY(state, from_json<model::Migration>(json));
  std::string text = "No migration has been started\n";
  if (state.phase == MigrationPhase::Complete)
    text = "The migration is complete. The mesh accepts key and session writes\n";
  if (state.phase == MigrationPhase::Copying && !state.synced_at)
    text = "The first import has not finished. Keys are read-only\n";
  if (state.phase == MigrationPhase::Copying && state.synced_at) {
    text = fmt::format("{}\nLast copy from {}: {}. Keys are read-only\nHosts to move: {}\n",
                       counts_table(state.counts), printable(state.source),
                       format_time(std::chrono::floor<seconds>(*state.synced_at)), state.consul_hosts);
    if (!state.problem.empty()) text += fmt::format("Problem: {}\n", printable(state.problem));
  }
  run_.show(json, text);
  return {};
}

template <Status (MigrateRun::*Stage)()>
Status run_stage(Invocation& run) {
  MESH_TRY(mesh, run.client(kMigrateTimeout));
  return (MigrateRun(run, *mesh).*Stage)();
}

std::vector<Flag> with_consul_flags(std::vector<Flag> flags) {
  flags.insert(
      flags.begin(),
      {{.name = "consul", .value = "URL", .help = "address of a Consul server (env: CONSUL_HTTP_ADDR)"},
       {.name = "consul-token-file",
        .value = "FILE",
        .help = "Consul management token (default: $CONSUL_HTTP_TOKEN)"}});
  return flags;
}

}  // namespace

std::vector<Command> migrate_commands() {
  const Argument snapshot{.name = "SNAPSHOT",
                          .help = "file from 'consul snapshot save' (default: the running Consul)",
                          .optional = true};
  const Flag skip{.name = "skip-unsupported", .help = "omit the objects that the plan lists as unsupported"};
  return {{.path = "migrate plan",
           .summary = "Show what a migration from Consul would copy",
           .details = "Writes nothing. Exits with 1 if an object is unsupported, or if a rule would\nbecome "
                      "more permissive.",
           .arguments = {snapshot},
           .flags = with_consul_flags({skip}),
           .examples = {{"meshctl migrate plan --consul 10.0.0.1:8500", "check a running Consul"}},
           .run = run_stage<&MigrateRun::plan>},
          {.path = "migrate import",
           .summary = "Copy Consul's keys, ACLs, rules and catalog",
           .details = "Preserves IDs, token secrets and key indexes, and is safe to repeat. The "
                      "mesh\nrejects key and session writes from now until the cutover.",
           .arguments = {snapshot},
           .flags = with_consul_flags({skip}),
           .examples = {{"meshctl migrate import backup.snap", "import a snapshot"}},
           .run = run_stage<&MigrateRun::import>},
          {.path = "migrate sync",
           .summary = "Keep the copy current and mirror services both ways",
           .details = "Runs until the cutover. It can be stopped and restarted at any time.",
           .flags = with_consul_flags(
               {{.name = "interval", .value = "TIME", .help = "pause between comparisons (default: 1s)"},
                {.name = "skip-unsupported",
                 .help = "no effect: sync always logs and omits unsupported objects"}}),
           .examples = {{"meshctl migrate sync --consul 10.0.0.1:8500", "run while hosts move"}},
           .run = run_stage<&MigrateRun::sync>},
          {.path = "migrate hold",
           .summary = "Keep a host's services discoverable while it moves",
           .details = "Run this before you stop the host's Consul agent. Its healthy instances stay in\nboth "
                      "catalogs, unchecked, until they are healthy in the mesh. Requires sync.",
           .arguments = {{.name = "NODE", .help = "the host's node name in Consul"}},
           .flags = with_consul_flags(
               {{.name = "for", .value = "TIME", .help = "maximum duration of the hold (default: 10m)"},
                {.name = "as", .value = "NAME", .help = "the host's new name, if its address changes too"}}),
           .examples = {{"meshctl migrate hold web-1", "before moving web-1"}},
           .run = run_stage<&MigrateRun::hold>},
          {.path = "migrate verify",
           .summary = "Compare Consul with the mesh",
           .details = "Compares keys, ACLs, rules, instances, health and intention verdicts. Exits\nwith 1 "
                      "if they differ.",
           .arguments = {snapshot},
           .flags = with_consul_flags({skip}),
           .examples = {{"meshctl migrate verify", "before the cutover"}},
           .run = run_stage<&MigrateRun::verify>},
          {.path = "migrate cutover",
           .summary = "Make a last copy and accept key and session writes",
           .details = "Fails while Consul has lock holders, writers or hosts with services. After "
                      "the\ncutover, nothing more can be imported.",
           .flags = with_consul_flags(
               {skip,
                {.name = "quiet-period",
                 .value = "TIME",
                 .help = "required time without key writes (default: 10s)"},
                {.name = "abandon-hosts", .help = "drop the services of hosts that have not moved"},
                {.name = "offline", .help = "do not contact Consul; use after a snapshot import"},
                {.name = "yes", .help = "do not ask for confirmation of --offline"}}),
           .examples = {{"meshctl migrate cutover", "after the last host has moved"}},
           .run = run_stage<&MigrateRun::cutover>},
          {.path = "migrate status",
           .summary = "Show the progress of the migration",
           .examples = {{"meshctl migrate status", "check that sync is current"}},
           .run = run_stage<&MigrateRun::status>}};
}

}  // namespace mesh::cli
