#include <fmt/ranges.h>

#include <set>

#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/commands/policy.h"
#include "cli/hints.h"
#include "model/acl/credentials.h"
#include "model/acl/entry_claims.h"
#include "model/acl/rights.h"
#include "model/names.h"
#include "model/plan/config_entries.h"
#include "model/plan/intention_file.h"
#include "model/plan/prune.h"
#include "model/routing/entry_json.h"
#include "model/routing/route_chain.h"
#include "model/plan/route_warnings.h"
#include "cli/people/rule_notes.h"
#include "cli/policy/intention_notes.h"
#include "cli/policy/intention_writer.h"
#include "cli/policy/unenforced_changes.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kCheckedTargetsMax = 32;  // each costs a query

// The services that the changed entries send traffic to, except those that the file itself describes.
std::set<std::string> route_targets_of(const std::vector<model::EntryChange>& changes, const model::Catalog& after) {
  const auto is_route = [](const model::ConfigEntry& entry) { return entry.kind == model::ConfigKind::HttpRoute || entry.kind == model::ConfigKind::TcpRoute; };
  std::set<std::string> targets;
  for (const model::EntryChange& change : changes) {
    if (change.kind == model::PolicyChange::Kind::Same) continue;
    if (is_route(change.entry) && change.kind != model::PolicyChange::Kind::Deleted) {
      targets.merge(claimed_names(change.entry, model::EntryClaim::Kind::Backend));
      for (const model::GatewayBackend& backend : change.entry.services) targets.insert(model::fold_name(backend.name));
    }
    if (!has_trait(change.entry.kind, model::kPerService)) continue;
    const auto chain = model::RouteChain::of(after, model::fold_name(change.entry.name));
    if (chain.ok()) (*chain)->collect_services(targets);
  }
  for (const model::EntryChange& change : changes)
    if (!is_route(change.entry)) targets.erase(model::fold_name(change.entry.name));
  return targets;
}

// A change may break the entries of services that the caller cannot write. Empty if it can write none, or that is unknown.
std::optional<model::Rights> writable_services(Client& client, const std::vector<model::ConfigEntry>& entries) {
  std::set<std::pair<model::AclResource, std::string>> subjects{{model::AclResource::Mesh, ""}};
  for (const model::ConfigEntry& entry : entries) subjects.emplace(model::AclResource::Service, entry.name);
  std::vector<model::AclRule> rules;
  for (const auto& [resource, name] : subjects) {
    const auto rights = client.get_json(fmt::format("/v1/mesh/rights?check={}:write:{}", enum_text(resource), url_escape(name)));
    if (!rights.ok()) return std::nullopt;
    for (const JsonValue& check : rights->at("Checks").items())
      if (cell(check, "Allowed") == "true") rules.push_back({resource, model::AclAccess::Write, name});
  }
  return rules.empty() ? std::nullopt : std::optional(model::Rights::of_rules(std::move(rules)));
}

class Applying {
 public:
  Applying(Invocation& run, Client& client) : run_(run), client_(client) {}

  struct Plan {
    model::Catalog after;
    std::vector<model::EntryChange> changes;
    std::vector<model::Intention> intentions, rules, omitted;
    model::Catalog before;
    EntryIndexes indexes;
  };

  // Validates the file against every datacenter before writing to any. An empty name is the local one.
  Status apply(const model::PolicyFile& file, const std::vector<std::string>& datacenters) {
    std::vector<Plan> plans;
    for (const std::string& name : datacenters) {
      client_.set_datacenter(name);
      auto planned = plan(file);
      if (!planned.ok()) return in_datacenter(planned.error());
      plans.push_back(std::move(*planned));
    }
    const Status permitted = denials_.empty() ? Status() : error(Code::Denied, "nothing was changed:\n{}", fmt::join(denials_, "\n"));
    if (!is_preview()) {
      MESH_TRY_STATUS(permitted);
      MESH_TRY_STATUS(confirm_pruning(plans));
    }
    for (std::size_t i = 0; i < plans.size(); ++i) {
      client_.set_datacenter(datacenters[i]);
      if (run_.has("exit-code")) MESH_TRY_STATUS(in_datacenter(ignore_masked_values(plans[i])));
      MESH_TRY_STATUS(in_datacenter(write(std::move(plans[i]))));
    }
    if (tested_ && run_.has("dc")) print_warnings({"with --dc, the changes are not tested on the recorded flows"});
    if (tested_ && seen_ && seen_->ok()) show_record_notes(run_, describe_record(**seen_, *tested_));
    return permitted;
  }

  JsonList take_told() { return std::move(told_); }

 private:
  Status in_datacenter(Status status) const {
    if (client_.datacenter().empty()) return status;
    return std::move(status).context("in datacenter {}", client_.datacenter());
  }

  Result<Plan> plan(const model::PolicyFile& file) {
    MESH_TRY(present, present_entries(client_));
    const std::vector<model::ConfigEntry> wanted = whole_entries(file, present.entries);
    const std::string prefix = run_.flag("prune");
    const std::vector<model::ConfigEntry> pruned = omitted_entries(file, present.entries, prefix);
    auto checked = catalog_with(present.catalog, wanted, pruned);
    const auto writer = checked.ok() || !present.is_local ? std::nullopt : writable_services(client_, present.entries);
    MESH_TRY(after, writer ? catalog_with(present.catalog, wanted, pruned, &*writer) : std::move(checked));
    MESH_TRY(changes, plan_changes(present.catalog, wanted, pruned, writer ? &*writer : nullptr));
    const bool no_rules = file.intentions.empty() && file.complete.empty() && prefix.empty() && std::ranges::none_of(changes, model::has_authorizer);
    MESH_TRY(indexes, is_preview() ? EntryIndexes() : entry_indexes(client_, file.complete));
    MESH_TRY(intentions, no_rules ? std::vector<model::Intention>() : present_intentions(client_));
    MESH_TRY_STATUS(check_plain_allows(file, intentions));
    MESH_TRY(rules, prepared_rules(file.intentions, intentions));
    MESH_TRY_STATUS(check_people_known(client_, rules));
    Plan planned{std::move(after), std::move(changes), intentions, to_write(std::move(rules), intentions), omitted_rules(file, intentions, prefix), present.catalog, std::move(indexes)};
    if (present.is_local) MESH_TRY_STATUS(collect_denials(file, planned));  // only a sibling knows what it permits
    return planned;
  }

  Status collect_denials(const model::PolicyFile& file, const Plan& planned) {
    std::set<std::string> destinations = file.complete;  // one without visible rules may have hidden ones
    for (const model::Intention& one : planned.intentions) destinations.erase(model::fold_name(one.destination));
    for (const model::Intention& one : planned.omitted) destinations.insert(model::fold_name(one.destination));
    for (const model::Intention& one : planned.rules)
      if (change_of(one, planned.intentions).kind != model::PolicyChange::Kind::Same) destinations.insert(model::fold_name(one.destination));
    for (const std::string& name : destinations)
      MESH_TRY_STATUS(test_permission(JsonValue(JsonMembers{{"Kind", JsonValue(std::string(model::kServiceIntentions))}, {"Name", JsonValue(name)}}), false));
    for (const model::EntryChange& change : planned.changes)
      if (change.kind != model::PolicyChange::Kind::Same) MESH_TRY_STATUS(test_permission(entry_json(change.entry), is_deletion(change)));
    return {};
  }

  Status test_permission(const JsonValue& entry, bool deletion) {
    if (!tests_permissions_) return {};
    const std::string name = fmt::format("{}/{}", cell(entry, "Kind"), cell(entry, "Name"));
    const auto result = run_.call_json(net::HttpMethod::Post, deletion ? "/v1/mesh/rights/config?delete" : "/v1/mesh/rights/config", json_text(entry));
    if (result.ok()) {
      if (cell(*result, "Allowed") != "true") denials_.push_back(printable(fmt::format("{}: {}", name, cell(*result, "Reason"))));
      return {};
    }
    // 404 and 501 come from an older agent. After 403, the caller may preview, and its first write is denied.
    const int status = client_.last_status();
    if (status != 403 && status != 404 && status != 501) return Status(result.error()).context("while checking {}", name);
    if (status == 403 && is_preview() && !run_.has("exit-code")) print_warnings({"you can preview these changes, but not apply them: " + result.error().message});
    tests_permissions_ = false;
    return {};
  }

  // Masks are compared with masks, so the result reveals no stored value.
  // The plan can no longer be written afterwards.
  Status ignore_masked_values(Plan& planned) {
    masked_.clear();
    for (model::Intention& rule : planned.rules) {
      const auto stored = std::ranges::find_if(planned.intentions, [&rule](const model::Intention& one) {
        return model::same_name(one.source, rule.source) && model::same_name(one.destination, rule.destination);
      });
      if (stored == planned.intentions.end() || !has_mask(*stored)) continue;
      rule = model::masked(rule);
      masked_.insert(pair_name(rule));
    }
    for (model::EntryChange& change : planned.changes) {
      const std::string name = model::config_name(change.entry.kind, change.entry.name);
      const model::ConfigEntry* stored = planned.before.config_entry(change.entry.kind, change.entry.name);
      if (stored == nullptr && is_unreadable(change.entry))
        return error(Code::Denied, "cannot compare {}; use a token that can read it (a delegated route needs mesh:read)", name);
      if (stored == nullptr || is_deletion(change) || !has_mask(*stored)) continue;
      change = masked_change(*stored, change.entry);
      masked_.insert(name);
    }
    return {};
  }

  template <Message M>
  static bool has_mask(const M& stored) { return !model::check_unmasked(M::table(), &stored).ok(); }

  bool is_unreadable(const model::ConfigEntry& entry) {
    const auto read = client_.get_json(fmt::format("/v1/config/{}/{}", enum_text(entry.kind), url_escape(entry.name)));
    return !read.ok() && read.error().code == Code::Denied;
  }

  Status confirm_pruning(const std::vector<Plan>& plans) const {
    std::string names;
    for (const Plan& planned : plans) {
      for (const model::Intention& one : planned.omitted) names += printable(pair_name(one)) + '\n';
      for (const model::EntryChange& change : planned.changes)
        if (is_deletion(change)) names += printable(model::config_name(change.entry.kind, change.entry.name)) + '\n';
    }
    return names.empty() || !run_.has("prune") ? Status() : confirm_on_terminal(run_, names + "Delete these, and apply the other changes?");
  }

  static bool is_deletion(const model::PolicyChange& change) { return change.kind == model::PolicyChange::Kind::Deleted; }

  // Intentions before all that may open a way, but after the providers that they name.
  Status write(Plan planned) {
    auto& [after, changes, intentions, rules, omitted, before, indexes] = planned;
    std::fputs(inactive_rule_notes(rules).c_str(), stderr);
    warn_of_unknown_targets(route_targets_of(changes, after));
    print_warnings(model::route_warnings(after, changes));
    const auto others = std::stable_partition(changes.begin(), changes.end(), [](const model::EntryChange& one) { return one.entry.kind == model::ConfigKind::JwtProvider && !is_deletion(one); });
    MESH_TRY_STATUS(write_entries({changes.begin(), others}, after));
    const std::vector<model::Intention> all = laid_over(without_pairs(intentions, omitted), rules);
    print_warnings(model::audited_authorizer_warnings(changes, all));
    IntentionWriter writer(client_, intentions, std::move(indexes));
    // A destination that loses all its rules keeps them until the routes are rewritten.
    std::set<std::string, model::NameLess> remaining;
    for (const model::Intention& one : rules) remaining.insert(one.destination);
    const auto last = std::stable_partition(omitted.begin(), omitted.end(), [&](const model::Intention& one) { return !run_.has("prune") || remaining.contains(one.destination); });
    MESH_TRY_STATUS(write_rules(writer, rules, {omitted.begin(), last}, intentions, all));
    const auto deletions = std::find_if(others, changes.end(), is_deletion);
    MESH_TRY_STATUS(write_entries({others, deletions}, after));
    // Allowed callers go before the entries that guard their requests, and restrictions after the routes.
    const auto restrictions = std::stable_partition(last, omitted.end(), only_allows);
    MESH_TRY_STATUS(write_rules(writer, {}, {last, restrictions}, intentions, all));
    MESH_TRY_STATUS(write_entries({deletions, changes.end()}, after));
    return write_rules(writer, {}, {restrictions, omitted.end()}, intentions, all);
  }

  static bool only_allows(const model::Intention& one) { return one.action != model::IntentionAction::Deny && one.permissions.empty() && !one.jwt; }

  // After a failure, it still reports what was written.
  Status write_rules(IntentionWriter& writer, std::span<const model::Intention> rules, std::span<const model::Intention> deleted,
                     const std::vector<model::Intention>& before, const std::vector<model::Intention>& after) {
    std::vector<model::PolicyChange> changes;
    std::vector<model::Intention> changed;
    for (const model::Intention& one : rules)
      if (is_written(changes.emplace_back(change_of(one, before)))) changed.push_back(one);
    Status written = is_preview() ? Status() : writer.write(changed, deleted);
    for (std::size_t i = 0; i < rules.size(); ++i)
      if (written.ok() || writer.is_done(rules[i])) tell(pair_name(rules[i]), changes[i], effects(changes[i], rules[i], after));
    if (written.ok()) show_people_in_rules(run_, changed);
    for (const model::Intention& one : deleted) {
      if (!written.ok() && !writer.is_done(one)) continue;
      const model::PolicyChange change = deletion_of(one);
      tell(pair_name(one), change, effects(change, one, after));
      if (!only_allows(one))
        print_warnings({pair_name(one) + " restricted this caller; without it, a wildcard or the default action decides"});
    }
    return written;
  }

  void warn_of_unknown_targets(const std::set<std::string>& targets) {
    std::size_t checked = 0;
    for (const std::string& target : targets) {
      if (++checked > kCheckedTargetsMax) return;
      const std::string warning = unknown_target_warning(client_, target);
      if (!warning.empty()) print_warnings({"route target: " + warning});
    }
  }

  Status write_entries(std::span<const model::EntryChange> changes, const model::Catalog& after) {
    for (const model::EntryChange& change : changes) {
      if (is_written(change)) MESH_TRY_STATUS(is_deletion(change) ? delete_stored_entry(client_, change.entry) : write_entry(client_, change.entry));
      tell(model::config_name(change.entry.kind, change.entry.name), change, is_deletion(change) ? std::vector<std::string>() : effects(change, change.entry, after));
      if (is_preview() && !is_deletion(change)) continue;  // its lines include them
      for (const std::string& revocation : change.revocations)
        print_warnings({fmt::format("{}: {}", model::config_name(change.entry.kind, change.entry.name), revocation)});
    }
    return {};
  }

  [[nodiscard]] bool is_preview() const { return run_.has("diff") || run_.has("dry-run"); }
  [[nodiscard]] bool is_written(const model::PolicyChange& change) const { return !is_preview() && change.kind != model::PolicyChange::Kind::Same; }

  static std::vector<std::string> unpredictable(const Error& why) { return {fmt::format("cannot predict the effects: {}", why.message)}; }

  void note_tested(const model::Intention& one) {
    if (!tested_) tested_.emplace();
    tested_->insert(one.destination);
  }
  void note_tested(const model::ConfigEntry& entry) {
    if (!tested_ && has_trait(entry.kind, model::kPerService)) tested_.emplace();
  }

  // Who may not read calls or instances still sees what would change.
  template <class Subject, class All>
  [[nodiscard]] std::vector<std::string> effects(const model::PolicyChange& change, const Subject& subject, const All& all) {
    if (!is_preview() || change.kind == model::PolicyChange::Kind::Same) return {};
    note_tested(subject);
    if (run_.has("dc")) return {};  // flows are not shared between datacenters
    if (!seen_) seen_ = read_flows(run_, {});
    if (!seen_->ok()) return unpredictable(seen_->error());
    const auto lines = effects_of(client_, subject, all, **seen_);
    if (!lines.ok()) return unpredictable(lines.error());
    return *lines;
  }

  void tell(const std::string& name, const model::PolicyChange& change, const std::vector<std::string>& effects) {
    if (run_.has("exit-code") && change.kind != model::PolicyChange::Kind::Same) run_.set_exit(Exit::Drift);
    const std::string_view what = change.word();
    const std::string not_compared = masked_.contains(name) ? "masked credentials" : "";
    const std::vector<std::string>& lines = change.lines;
    JsonMembers row{{"Name", JsonValue(name)}, {"Change", JsonValue(std::string(what))}, {"Lines", json_list(lines)},
                    {"Effects", json_list(effects)}};
    if (run_.has("dc")) row.emplace_back("Datacenter", JsonValue(client_.datacenter()));
    if (!not_compared.empty()) row.emplace_back("NotCompared", JsonValue(not_compared));
    told_.emplace_back(std::move(row));
    if (run_.json()) return;
    if (run_.has("dc")) run_.print(client_.datacenter() + ": ");
    const std::vector<std::string>& gone = change.fields_gone;
    run_.print(fmt::format("{}: {}{}\n", printable(name), what, gone.empty() ? "" : fmt::format(", removing {}", fmt::join(gone, ", "))));
    if (!not_compared.empty()) run_.print(fmt::format("  not compared: {}\n", not_compared));
    for (const std::string& line : lines)
      if (is_preview()) run_.print(fmt::format("  {}\n", printable(line)));
    for (const std::string& line : effects) run_.print(fmt::format("  > {}\n", printable(line)));
  }

  Invocation& run_;
  Client& client_;
  JsonList told_;
  std::vector<std::string> denials_;
  std::set<std::string> masked_;  // objects of the current datacenter whose credentials were not compared
  bool tests_permissions_ = true;
  std::optional<Result<model::FlowsResponse>> seen_;
  std::optional<model::Destinations> tested_;  // of the previewed intentions; absent if no change concerns callers
};

Result<std::vector<std::string>> datacenters_to_apply(const Invocation& run) {
  if (!run.has("dc")) return std::vector<std::string>(1);
  if (run.has("wait"))
    return error(Code::Invalid, "--wait and --dc are mutually exclusive; run 'meshctl rollout --wait' in each datacenter");
  std::vector<std::string> names;
  const std::string list = fmt::format("{}", fmt::join(run.flags("dc"), ","));
  for (std::size_t start = 0; start <= list.size();) {
    const std::string name = model::fold_name(list.substr(start, list.find(',', start) - start));
    if (name.empty()) return error(Code::Invalid, "--dc: '{}' contains an empty name", list);
    if (std::ranges::find(names, name) == names.end()) names.push_back(name);
    start += name.size() + 1;
  }
  return names;
}

// With a mistyped prefix, drift would go unnoticed, or another team's configuration would be deleted.
Status check_prune_prefix(const model::PolicyFile& file, const std::string& prefix) {
  const auto matches = [&prefix](const std::string& name) { return model::is_under_prefix(name, prefix); };
  if (std::ranges::any_of(file.entries, matches, &model::ConfigEntry::name) || std::ranges::any_of(file.parts, matches, &model::ConfigEntry::name) ||
      std::ranges::any_of(file.intentions, matches, &model::Intention::destination) || std::ranges::any_of(file.complete, matches))
    return {};
  return error(Code::Invalid, "--prune: no name in the files starts with '{}'; correct the prefix, or use 'meshctl config delete' to remove its last entries", prefix);
}

Status apply_file(Invocation& run) {
  if (!run.has("file")) return error(Code::Invalid, "'apply' needs --file FILE, or --file - for standard input");
  if (run.has("exit-code") && !run.has("diff")) return error(Code::Invalid, "--exit-code needs --diff");
  if (run.has("prune")) MESH_TRY_STATUS(check_name_prefix("--prune", run.flag("prune")));
  MESH_TRY(file, policy_file_at(run.flag("file")));
  if (run.has("prune")) MESH_TRY_STATUS(check_prune_prefix(file, run.flag("prune")));
  return apply_policy(run, file);
}

}  // namespace

Status check_name_prefix(std::string_view what, std::string_view prefix) {
  // With an unset shell variable, the next flag would become the prefix.
  if (!prefix.empty() && !prefix.starts_with('-') && prefix.find_first_of("*, ") == prefix.npos) return {};
  return error(Code::Invalid, "{}: '{}' is not a valid prefix; specify the start of a name, such as shop-", what, prefix);
}

Status apply_policy(Invocation& run, const model::PolicyFile& file) {
  MESH_TRY(datacenters, datacenters_to_apply(run));
  MESH_TRY(client, run.client());
  Applying applying(run, *client);
  Status written = applying.apply(file, datacenters);
  if (run.json()) run.print_json(JsonValue(applying.take_told()));  // also of what was written before a failure
  if (written.ok()) warn_of_unenforced_changes(run);
  return written.ok() && run.has("wait") ? show_rollout(run) : written;
}

std::vector<Command> apply_commands() {
  return {{.path = "apply",
           .summary = "Apply routes, gateways and intentions from a file or directory",
           .details = "Validates all input and checks your permissions before writing anything.\n"
                      "Separate documents with ---. A document uses either the short form:\n\n"
                      "    services:\n"
                      "      - name: web\n"
                      "        route: [{prefix: /admin/, to: admin}]\n"
                      "        allow: [shop]\n\n"
                      "or Consul's config entry format (one entry or a list), with keys in CamelCase\n"
                      "or snake_case:\n\n"
                      "    kind: service-splitter\n"
                      "    name: web\n"
                      "    splits: [{weight: 90, service_subset: v1}, {weight: 10, service_subset: v2}]\n"
                      "    ---\n"
                      "    kind: service-intentions\n"
                      "    name: api\n"
                      "    sources:\n"
                      "      - name: web\n"
                      "        permissions:\n"
                      "          - {action: allow, http: {path_prefix: /v1/, methods: [GET]}}\n\n"
                      "Intentions are written first, then entries in dependency order. Each entry\n"
                      "completely replaces the one with the same kind and name, so service-intentions\n"
                      "deletes the sources that it omits. The short form only adds callers. Other\n"
                      "entries are unchanged without --prune. See docs/routing.md and docs/teams.md.",
           .flags = {{.name = "file", .value = "FILE", .help = "YAML, JSON or HCL file, directory, or - for standard input (also -f)", .letter = "f"},
                     {.name = "diff", .help = "preview the changes and their effects on instances and callers"},
                     {.name = "exit-code", .help = "with --diff, exit with status 7 if anything would change"},
                     {.name = "prune", .value = "PREFIX", .help = "delete unlisted entries and intentions whose name or destination has this prefix"},
                     wait_flag(),
                     {.name = "dc", .value = "NAMES", .help = "comma-separated datacenters to apply to: this one or its siblings", .repeated = true}},
           .examples = {{"meshctl apply -f web.yaml", "apply the file and report which entries and intentions changed"},
                        {"meshctl apply -f web.yaml --diff", "show the changed fields without writing anything"},
                        {"meshctl apply -f mesh/ --prune shop- --diff --exit-code", "detect drift from a team's files"}},
           .run = apply_file}};
}

}  // namespace mesh::cli
