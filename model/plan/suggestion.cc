#include "model/plan/suggestion.h"

#include <algorithm>
#include <map>

#include "model/names.h"
#include "model/plan/effects.h"

namespace mesh::model {
namespace {

struct PairEvidence {
  std::string source;
  std::string destination;
  bool allowed = false;
  bool granted = false;
  bool direct = false;
};

// Why a plain allow would give the caller more than somebody intended, or empty.
std::string_view reason_against(const PairEvidence& pair, const std::vector<Intention>& present) {
  const Intention* const rule = rule_for(present, pair.source, pair.destination);
  if (rule != nullptr && (!rule->permissions.empty() || rule->jwt))
    return "intention left unchanged because it has HTTP permissions or requires a token";
  if (rule != nullptr && rule->action == IntentionAction::Deny && same_name(rule->source, pair.source))
    return "an intention denies this caller, so not proposed";
  if (!pair.allowed && !pair.direct)
    return pair.granted ? "traffic allowed by a grant is not proposed" : "denied, so not proposed";
  if (is_node_source(pair.source))
    return "not proposed, because it would allow every process on that host; 'meshctl adopt' gives the "
           "caller "
           "a service name";
  return {};
}

Proposal propose_pairs(const std::vector<Flow>& flows, const std::vector<DirectFlow>& direct,
                       const std::vector<Intention>& present) {
  std::map<std::pair<std::string, std::string>, PairEvidence> pairs;
  const auto evidence = [&pairs](const auto& row) -> PairEvidence& {
    return pairs
        .try_emplace({fold_name(row.destination), fold_name(row.source)},
                     PairEvidence{row.source, row.destination})
        .first->second;
  };
  for (const Flow& flow : flows) {
    PairEvidence& pair = evidence(flow);
    pair.allowed = pair.allowed || verdict_of(flow) == Verdict::Allowed;
    pair.granted = pair.granted || verdict_of(flow) == Verdict::Granted;
  }
  for (const DirectFlow& flow : direct) evidence(flow).direct = true;
  Proposal proposal;
  for (const auto& [key, pair] : pairs) {
    const auto note = [&proposal, &about = pair](std::string_view text) {
      proposal.notes.push_back(fmt::format("{} -> {}: {}", about.source, about.destination, text));
    };
    if (const std::string_view reason = reason_against(pair, present); !reason.empty()) {
      note(reason);
      continue;
    }
    if (!pair.allowed) note("seen only in direct connections, which bypass the mesh");
    Intention& rule = proposal.intentions.emplace_back();
    rule.source = pair.source;
    rule.destination = pair.destination;
    rule.action = IntentionAction::Allow;
  }
  return proposal;
}

}  // namespace

Proposal suggest(const FlowsResponse& record, std::string_view service, const std::vector<Intention>& present,
                 SuggestionScope scope) {
  const auto is_other = [service](const auto& row) {
    return !service.empty() && !same_name(row.destination, service);
  };
  std::vector<Flow> flows = record.flows;
  std::vector<DirectFlow> direct = record.direct;
  std::erase_if(flows, is_other);
  std::erase_if(direct, [&](const DirectFlow& row) { return is_other(row) || !is_testable(row); });
  // A person gets through only by a rule or grant that somebody chose, and neither is to be widened.
  const auto people = std::erase_if(flows, [](const Flow& flow) { return is_person_source(flow.source); });
  Proposal proposal =
      scope == SuggestionScope::Pairs ? propose_pairs(flows, direct, present) : propose(flows, present);
  if (people != 0)
    proposal.notes.emplace_back("people's calls are not proposed; their rules and grants stay as they are");
  if (scope == SuggestionScope::Pairs) return proposal;

  if (std::ranges::any_of(proposal.intentions,
                          [](const Intention& rule) { return !rule.permissions.empty(); }))
    proposal.notes.emplace_back(
        "only the recorded methods and paths are allowed; 'meshctl intentions suggest --pairs' allows all "
        "requests between two services, which a website needs");
  if (!direct.empty())
    proposal.notes.emplace_back(
        "direct connections are omitted; 'meshctl intentions suggest --pairs' includes their callers");
  return proposal;
}

}  // namespace mesh::model
