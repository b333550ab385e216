#include "agent/http_api/mesh/policy_preview.h"
#include "agent/http_api/mesh/intention_batches.h"
#include "base/text/regex_scope.h"
#include "model/acl/attribution.h"
#include "model/acl/delegation.h"
#include "model/acl/permit.h"
#include "model/acl/viewer.h"
#include "model/acl/visible_traffic.h"
#include "model/catalog/discovery_sites.h"
#include "model/names.h"
#include "model/plan/effects.h"
#include "model/plan/intention_file.h"
#include "model/plan/policy_file.h"
#include "model/plan/previewed_people.h"
#include "model/plan/prune.h"
#include "model/plan/record_notes.h"
#include "model/plan/route_warnings.h"
#include "model/policy/intention_check.h"
#include "model/policy/matching_rules.h"
#include "model/policy/service_intentions.h"
#include "model/routing/entry_json.h"
#include "model/routing/subset_instances.h"
#include "net/url.h"

namespace mesh::agent {

MESH_MESSAGE_TABLE(PreviewRequest, MESH_PREVIEW_REQUEST_FIELDS)
MESH_MESSAGE_TABLE(PreviewError, MESH_PREVIEW_ERROR_FIELDS)
MESH_MESSAGE_TABLE(PreviewChange, MESH_PREVIEW_CHANGE_FIELDS)
MESH_MESSAGE_TABLE(PreviewFlow, MESH_PREVIEW_FLOW_FIELDS)
MESH_MESSAGE_TABLE(PreviewResponse, MESH_PREVIEW_RESPONSE_FIELDS)
MESH_MESSAGE_TABLE(SuggestResponse, MESH_SUGGEST_RESPONSE_FIELDS)

namespace {

// The rows whose caller, destination and intentions the reader may see. Any others leave a gap.
model::FlowsResponse readable_record(const PolicyContext& context, std::string_view service = {}) {
  if (!context.flows.ok()) return {};
  model::FlowsResponse record = *context.flows;
  model::hide_people(context.reader, service, record.flows);
  model::restrict_record(context.reader, true, service, record);
  model::drop_hidden_rows(record);
  const auto is_other = [service](const auto& row) {
    return !service.empty() && !model::same_name(row.destination, service);
  };
  const auto hides_intentions = [&context](const auto& row) {
    return !context.reader.allows(model::intentions_to(row.destination, model::AclAccess::Read));
  };
  std::erase_if(record.flows, is_other);
  std::erase_if(record.direct, is_other);
  if (std::erase_if(record.flows, hides_intentions) + std::erase_if(record.direct, hides_intentions) != 0)
    model::note_hidden_callers(record);
  return record;
}

std::vector<model::Intention> stored_intentions(const PolicyContext& context) {
  std::vector<model::Intention> all;
  for (const model::Intention* rule : context.catalog.intentions())
    all.push_back(model::redacted(context.reader, *rule));
  return all;
}

std::string folded_pair(const model::Intention* rule) {
  return rule == nullptr ? "" : model::fold_name(pair_name(*rule));
}

struct RuleEffects {
  std::vector<model::ChangedFlow> flows;
  std::vector<model::DeniedCaller> direct;
};

class PolicyPreview {
 public:
  PolicyPreview(const PreviewRequest& request, PolicyContext context)
      : request_(request),
        context_(std::move(context)),
        record_(readable_record(context_)),
        stored_(stored_intentions(context_)) {}

  Result<PreviewResponse> run() {
    const Status planned = plan();
    if (planned.ok()) return std::move(response_);
    if (planned.error().code == Code::Denied) return planned.error();
    PreviewResponse invalid;
    for (const YamlFinding& finding : findings_) {
      const std::string hint = finding.hint.empty() ? "" : fmt::format(" ({})", finding.hint);
      invalid.errors.push_back({finding.mark.line, finding.mark.column, finding.message + hint});
    }
    if (findings_.empty()) invalid.errors.push_back({0, 0, planned.error().message});
    return invalid;
  }

 private:
  Status plan() {
    MESH_TRY(file, request_.text.empty() ? model::PolicyFile()
                                         : model::read_policy_file(request_.text, "Text", findings_));
    response_.warnings = file.warnings;
    file.intentions.insert(file.intentions.end(), request_.intentions.begin(), request_.intentions.end());
    for (const model::Intention& rule : stored_) {
      const auto same_pair = [&rule](const model::Intention& other) {
        return folded_pair(&other) == folded_pair(&rule);
      };
      if (model::same_name(rule.destination, request_.prune) &&
          std::ranges::none_of(file.intentions, same_pair))
        request_.delete_intentions.push_back(rule);
    }
    // A wildcard is deleted before its exceptions.
    std::ranges::stable_sort(request_.delete_intentions, {}, [](const model::Intention& rule) {
      return model::intention_precedence(rule.source, rule.destination);
    });
    MESH_TRY_STATUS(validate(file));
    MESH_TRY_STATUS(plan_intentions(file));
    plan_default();
    MESH_TRY_STATUS(plan_entries(file));
    // Intentions can refer to JWT providers.
    std::stable_partition(
        response_.changes.begin(), response_.changes.end(),
        [](const PreviewChange& change) { return change.kind == enum_text(model::ConfigKind::JwtProvider); });
    add_coverage();
    if (auto requests = atomic_requests(); requests.ok()) response_.requests = std::move(*requests);
    return {};
  }

  // The changes' own requests, except that a destination's intentions share one.
  Result<std::vector<model::PlannedRequest>> atomic_requests() const {
    std::vector<model::PlannedRequest> batches, requests;
    std::string pruned = request_.prune;
    for (model::IntentionBatchCommand& batch : model::batch_by_destination(writes_, deletions_)) {
      if (model::same_name(batch.destination, pruned))  // no source may have been added since
        batch.cas = model::entry_index(context_.catalog.intentions_to(std::exchange(pruned, {})));
      MESH_TRY(request, planned_request(context_.catalog, batch));
      batches.push_back(std::move(request));
    }
    for (const PreviewChange& change : response_.changes) {
      if (change.change == "same") continue;
      if (change.kind != "intention") {
        requests.push_back({change.method, change.path, change.body});
        continue;
      }
      std::ranges::move(batches, std::back_inserter(requests));
      batches.clear();
    }
    return requests;
  }

  void add_coverage() {
    if (!context_.flows.ok()) {
      response_.flows_error = context_.flows.error().message;
      return;
    }
    response_.flows_tested = record_.flows.size();
    response_.coverage = model::coverage_of(record_);
    if (!response_.coverage->gaps.empty())
      response_.warnings.emplace_back(
          "the record of callers is incomplete, so the change may affect more of them");
    std::erase_if(response_.coverage->uncounted,
                  [this](const std::string& service) { return !model::includes(destinations_, service); });
    for (const model::DirectFlow& flow : record_.direct)
      if (model::includes(destinations_, flow.destination)) response_.direct.push_back(flow);
  }

  Status validate(const model::PolicyFile& file) {
    if (file.entries.size() + file.parts.size() > kPreviewEntriesMax ||
        file.intentions.size() + request_.delete_intentions.size() > kPreviewIntentionsMax) {
      return error(Code::Invalid, "a preview is limited to {} entries and {} intentions; use 'meshctl apply'",
                   kPreviewEntriesMax, kPreviewIntentionsMax);
    }
    if (!request_.prune.empty())
      MESH_TRY_STATUS(context_.reader.require(model::intentions_to(request_.prune, model::AclAccess::Read)));
    if (request_.default_action == model::IntentionAction::Audit)
      return error(Code::Invalid, "DefaultAction must be allow or deny");
    for (const auto* entries : {&file.entries, &file.parts}) {
      for (const model::ConfigEntry& entry : *entries)
        MESH_TRY_STATUS(
            context_.reader.require(need_to_read(context_.reader, context_.catalog, entry.kind, entry.name)));
    }
    for (const auto* rules : {&file.intentions, &std::as_const(request_.delete_intentions)}) {
      for (const model::Intention& rule : *rules) {
        MESH_TRY_STATUS(
            context_.reader.require(model::intentions_to(rule.destination, model::AclAccess::Read)));
        MESH_TRY_STATUS(model::check_rule(rule));
        if (!affected_.try_emplace(folded_pair(&rule)).second)
          return error(Code::Invalid, "{} is given twice", pair_name(rule));
        destinations_.insert(rule.destination);
      }
    }
    return check_plain_allows(file, stored_);
  }

  Status plan_intentions(const model::PolicyFile& file) {
    MESH_TRY(rules, prepared_rules(file.intentions, stored_));
    after_ = rules;
    for (const model::Intention& rule : stored_)
      if (!affected_.contains(folded_pair(&rule))) after_.push_back(rule);
    if (!affected_.empty()) test_flows();
    for (const std::string& pair : tokens_gone(stored_, rules))
      response_.warnings.push_back(pair + ": a token is no longer required");
    for (const model::Intention& rule : to_write(rules, inherited())) {
      if (is_inactive(rule)) response_.warnings.push_back(inactive_rule_text(rule));
      const model::PolicyChange change = model::change_of(rule, stored_);
      add_intention(rule, change.word(), change.lines);
    }
    for (const model::Intention& pair : request_.delete_intentions) {
      const model::Intention* rule = context_.catalog.intention_between(pair.source, pair.destination);
      if (rule == nullptr) return error(Code::Invalid, "there is no intention {}", pair_name(pair));
      add_intention(*rule, "deleted", deletion_of(model::redacted(context_.reader, *rule)).lines);
    }
    for (const model::Intention& rule : omitted_rules(file, after_))
      if (context_.reader.allows(model::intentions_to(rule.destination, model::AclAccess::Read)))
        response_.warnings.push_back(pair_name(rule) + " remains, although the entry omits it");
    return {};
  }

  // The stored rules that fill in omitted fields. A rule in Intentions or for the pruned destination is
  // complete, so an empty description clears the stored one.
  [[nodiscard]] std::vector<model::Intention> inherited() const {
    std::set<std::string> complete;
    for (const model::Intention& rule : request_.intentions) complete.insert(folded_pair(&rule));
    std::vector<model::Intention> rules = stored_;
    for (model::Intention& rule : rules)
      if (model::same_name(rule.destination, request_.prune) || complete.contains(folded_pair(&rule)))
        rule.description.clear();
    return rules;
  }

  // Assigns each changed flow to the edited rule that would decide it, or to the deleted one that did.
  void test_flows() {
    const model::IntentionAction fallback =
        request_.default_action.value_or(context_.catalog.default_action());
    model::Catalog sites = context_.catalog;
    if (const Status added = model::add_new_groups(sites, after_); !added.ok())
      response_.warnings.push_back(added.error().message);
    const auto effects_on = [&](const auto& flow) -> RuleEffects* {
      for (const auto* rules : {&after_, &stored_}) {
        const auto rule =
            affected_.find(folded_pair(deciding_rule(*rules, flow.source, flow.destination, sites)));
        if (rule != affected_.end()) return &rule->second;
      }
      return nullptr;
    };
    for (model::ChangedFlow& changed : changed_flows(after_, fallback, record_.flows, sites))
      if (RuleEffects* effects = effects_on(changed.flow)) effects->flows.push_back(std::move(changed));
    for (model::DeniedCaller& denied : denied_callers(after_, fallback, record_.direct, context_.catalog))
      if (RuleEffects* effects = effects_on(denied.flow)) effects->direct.push_back(std::move(denied));
  }

  void add_intention(const model::Intention& rule, std::string_view change, std::vector<std::string> lines) {
    if (model::is_person_source(rule.source) &&
        model::shown_source(context_.reader, rule.source, rule.destination) != model::kAnyPerson &&
        context_.catalog.principals().find(model::fold_name(rule.source)) == nullptr)
      response_.warnings.push_back(fmt::format(
          "the mesh does not know {}; have them sign in once, or use 'meshctl people add'", rule.source));
    const model::Intention* stored = context_.catalog.intention_between(rule.source, rule.destination);
    const std::uint64_t index = stored == nullptr ? 0 : stored->modify_index;
    const bool deleted = change == "deleted";
    std::string path = fmt::format("/v1/connect/intentions/exact?source={}&destination={}",
                                   net::percent_encode(rule.source, net::Slash::Keep),
                                   net::percent_encode(rule.destination, net::Slash::Keep));
    // Servers reject cas until they are all upgraded.
    const model::Command conditional = model::make_command(
        model::IntentionDeleteCommand{.source = rule.source, .destination = rule.destination, .cas = index});
    if (context_.catalog.cluster()->level >= conditional.level) path += fmt::format("&cas={}", index);
    if (deleted) deletions_.push_back(*conditional.intention_delete());
    if (!deleted && change != "same") writes_.push_back({.intention = rule, .cas = index});
    response_.changes.push_back(
        {.kind = "intention",
         .name = pair_name(rule),
         .change = std::string(change),
         .modify_index = index,
         .lines = std::move(lines),
         .effects = add_flows(affected_[folded_pair(&rule)]),
         .denied = denial(deleted ? conditional : model::make_command(model::IntentionUpsertCommand{rule})),
         .method = deleted ? "DELETE" : "PUT",
         .path = std::move(path),
         .body = deleted ? "" : to_json(rule)});
  }

  void plan_default() {
    if (!request_.default_action) return;
    const model::IntentionDefaultCommand current{context_.catalog.default_action()};
    const model::IntentionDefaultCommand wanted{request_.default_action};
    PreviewChange change{.kind = "default-action",
                         .name = "default",
                         .change = current == wanted ? "same" : "changed",
                         .lines = model::differences(to_json(current), to_json(wanted)),
                         .denied = denial(model::make_command(wanted)),
                         .method = "PUT",
                         .path = "/v1/mesh/intentions/default",
                         .body = to_json(wanted)};
    if (current != wanted) {
      RuleEffects effects{changed_by_default(after_, *wanted.action, record_.flows, context_.catalog), {}};
      if (wanted.action == model::IntentionAction::Deny)
        effects.direct = denied_by_default(after_, record_.direct, context_.catalog);
      change.effects = add_flows(effects);
      destinations_.emplace(model::kAnyService);
    }
    response_.changes.push_back(std::move(change));
  }

  // Plans on the readable entries only, so that errors and effects reveal no others.
  Status plan_entries(const model::PolicyFile& file) {
    if (file.entries.empty() && file.parts.empty()) return {};
    std::vector<model::ConfigEntry> readable;
    for (const model::ConfigEntry* entry : context_.catalog.config_entries())
      if (entry->kind != model::ConfigKind::AcmeCertificate &&
          context_.reader.allows(need_to_read(context_.reader, context_.catalog, entry->kind, entry->name)))
        readable.emplace_back(model::redacted(context_.reader, context_.catalog, *entry)).updated_by.clear();
    const model::Catalog before = catalog_of(readable, context_.catalog.cluster()->datacenter);
    const std::vector<model::ConfigEntry> wanted = whole_entries(file, readable);
    MESH_TRY(after, catalog_with(before, wanted, {}, &context_.writer));
    MESH_TRY(changes, plan_changes(before, wanted, {}, &context_.writer));
    const model::ServiceLookup lookup{std::bind_front(&PolicyPreview::service_names, this),
                                      std::bind_front(&PolicyPreview::subset_health, this),
                                      std::bind_front(&PolicyPreview::peerings, this),
                                      std::bind_front(&PolicyPreview::is_imported, this)};
    std::ranges::move(model::route_warnings(after, changes), std::back_inserter(response_.warnings));
    for (const model::EntryChange& change : changes)
      if (context_.reader.allows(model::intentions_to(change.entry.name, model::AclAccess::Read)))
        std::ranges::move(model::audited_authorizer_warnings({&change, 1}, after_),
                          std::back_inserter(response_.warnings));
    for (const model::EntryChange& change : changes) {
      const model::ConfigEntry& entry = change.entry;
      auto effects = entry_effects(entry, after, record_.flows, lookup);
      if (!effects.ok()) effects = std::vector{"cannot predict the effects: " + effects.error().message};
      if (change.kind == model::PolicyChange::Kind::Same) effects->clear();
      response_.changes.push_back({.kind = std::string(enum_text(entry.kind)),
                                   .name = entry.name,
                                   .change = std::string(change.word()),
                                   .modify_index = entry.modify_index,
                                   .lines = change.lines,
                                   .effects = std::move(*effects),
                                   .denied = denial(model::make_command(model::ConfigPutCommand{entry})),
                                   .method = "PUT",
                                   .path = fmt::format("/v1/config?cas={}", entry.modify_index),
                                   .body = json_text(entry_json(entry))});
    }
    return {};
  }

  Result<std::vector<std::string>> service_names() const {
    if (context_.catalog.is_partial()) return error(Code::Unavailable, "no server is reachable");
    std::vector<std::string> names;
    for (const model::ServiceSummary& service : context_.catalog.services())
      if (context_.reader.allows(to_read(model::AclResource::Service, service.name)))
        names.push_back(service.name);
    return names;
  }

  Result<model::SubsetHealth> subset_health(const std::string& service, model::ServiceSubset subset) {
    MESH_TRY_STATUS(context_.reader.require(to_read(model::AclResource::Service, service)));
    if (context_.catalog.is_partial()) return error(Code::Unavailable, "no server is reachable");
    const bool only_passing = std::exchange(subset.only_passing, false);
    const bool masks = !context_.reader.allows(to_write(model::AclResource::Service, service));
    model::SubsetHealth health;
    for (const model::InstanceView& instance :
         model::SubsetInstances(context_.catalog, service, masks).in(subset)) {
      // A filter could otherwise probe the fields of hidden nodes.
      if (!subset.filter.empty() &&
          !context_.reader.allows(to_read(model::AclResource::Node, instance.node->name)))
        continue;
      ++health.total;
      if (instance.status >= (only_passing ? model::CheckStatus::Passing : model::CheckStatus::Warning))
        ++health.healthy;
    }
    return health;
  }

  Result<std::vector<model::Peering>> peerings() {
    MESH_TRY_STATUS(context_.reader.require(to_read(model::AclResource::Peering)));
    std::vector<model::Peering> all;
    for (const model::Peering* peering : context_.catalog.peerings()) all.push_back(*peering);
    return all;
  }

  // Even a partial catalog has every imported name.
  Result<bool> is_imported(const model::ServiceKey& key) const {
    const auto site = model::find_site(context_.catalog, key.peer);
    if (!site) return false;
    model::Rights rights = site->scoped(context_.reader);
    MESH_TRY_STATUS(rights.require(site->read_need(rights, model::AclResource::Service, key.name)));
    return context_.catalog.mesh_name(key.text()) != nullptr;
  }

  // Lists each flow once in the response, and returns a summary of these.
  std::vector<std::string> add_flows(const RuleEffects& effects) {
    for (const auto& [flow, fate] : effects.flows)
      if (listed_.insert(model::key_of(flow)).second)
        response_.flows.push_back({std::string(word_for(fate)), flow});
    for (const model::DeniedCaller& denied : effects.direct)
      if (listed_direct_.insert(encode(denied.flow)).second) response_.direct_denied.push_back(denied.flow);
    std::vector<std::string> lines = describe_flows(effects.flows);
    std::ranges::move(describe_callers(effects.direct), std::back_inserter(lines));
    return lines;
  }

  std::string denial(const model::Command& command) {
    Status permitted = model::permit(context_.writer, context_.catalog, command);
    if (permitted.ok()) permitted = model::check_unmasked(command);
    return permitted.ok() ? "" : permitted.error().message;
  }

  PreviewRequest request_;
  PolicyContext context_;
  model::FlowsResponse record_;
  std::vector<model::Intention> stored_;
  std::vector<model::Intention> after_;
  std::vector<model::IntentionUpsertCommand> writes_;
  std::vector<model::IntentionDeleteCommand> deletions_;
  std::map<std::string, RuleEffects> affected_;  // by edited or deleted pair
  model::Destinations destinations_;
  std::set<model::FlowKey> listed_;
  std::set<Bytes> listed_direct_;
  std::vector<YamlFinding> findings_;
  PreviewResponse response_;
};

}  // namespace

Result<PreviewResponse> preview_policy(const PreviewRequest& request, PolicyContext context) {
  if (context.catalog.cluster() == nullptr)
    return error(Code::Unavailable, "this agent has not received the catalog yet");
  RegexScope bounded(kEntryRegexCostMax);
  return PolicyPreview(request, std::move(context)).run();
}

Result<SuggestResponse> suggest_intentions(std::string_view service, model::SuggestionScope scope,
                                           const PolicyContext& context) {
  if (!context.flows.ok()) return context.flows.error();
  if (context.flows->left_out != 0)
    return error(Code::Overloaded, "the recorded flows exceed the response limit; select one service");
  model::FlowsResponse record = readable_record(context, service);
  const std::vector<model::Intention> stored = stored_intentions(context);
  model::Proposal proposal = model::suggest(record, service, stored, scope);
  model::RecordCoverage coverage = model::coverage_of(record);
  if (!coverage.gaps.empty())
    proposal.notes.emplace_back("the record of callers is incomplete, so these intentions may be too");
  MESH_TRY(text, suggestion_yaml(proposal.intentions, stored));
  return SuggestResponse{std::move(proposal.intentions), std::move(proposal.notes), std::move(text),
                         std::move(coverage), std::move(record.direct)};
}

}  // namespace mesh::agent
