#include "model/problems/silence.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/text/time_text.h"
#include "base/text/utf8.h"
#include "model/acl/attribution.h"
#include "model/acl/viewer.h"
#include "model/problems/problem_names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ProblemSilence, MESH_PROBLEM_SILENCE_FIELDS)

namespace {

bool includes_names(const ListOf<std::string>& all, const ListOf<std::string>& some) {
  return std::ranges::all_of(
      some, [&all](const std::string& name) { return std::ranges::find(all, name) != all.end(); });
}

// Whether the problem spreads by reaching more hosts.
bool counts_hosts(const ProblemSilence& silence) {
  return silence.service.empty() || ProblemKind(silence.kind) == "check";
}

constexpr double kSilencedErrorsNoise = 0.05;

double worst_caller_errors(const Problem& problem) {
  double worst = 0;
  for (const AffectedCaller& caller : problem.callers) worst = std::max(worst, caller.errors);
  return std::min(worst, 1.0);
}

}  // namespace

ProblemSilence silence_of(const Problem& problem) {
  ProblemSilence silence;
  silence.problem = problem.id;
  silence.title = problem.title;
  silence.kind = problem.kind;
  silence.rule = problem.rule;
  silence.severity = problem.severity;
  if (!problem.rule->infrastructure) silence.service = problem.service;
  silence.node = problem.node;
  silence.errors = worst_caller_errors(problem);
  silence.services = problem.services;
  if (counts_hosts(silence)) silence.nodes = problem.named_nodes;
  return silence;
}

Status check_silence(const SilencePutCommand& command) {
  const ProblemSilence& silence = command.silence;
  if (silence.problem.empty()) return error(Code::Invalid, "a silence needs the ID of a problem");
  if (silence.why.empty()) return error(Code::Invalid, "a silence needs a reason; specify --why TEXT");
  if (silence.why.size() > kSilenceWhyBytesMax || !is_utf8(silence.why) ||
      std::ranges::any_of(silence.why, is_control_byte))
    return error(Code::Invalid, "the reason must be one line of UTF-8 with at most {} bytes",
                 kSilenceWhyBytesMax);
  if (command.life < kSilenceLifeMin || command.life > kSilenceLifeMax)
    return error(Code::Invalid, "a silence must last from {} to {}, not {}", format_duration(kSilenceLifeMin),
                 format_duration(kSilenceLifeMax), format_duration(command.life));
  if (!(silence.errors >= 0 && silence.errors <= 1))
    return error(Code::Invalid, "a share of errors must be from 0 to 1");
  if (encode(silence).size() > kSilenceBytesMax)
    return error(Code::Invalid, "the problem affects too many services and hosts to be silenced");
  return {};
}

// One that a wrong clock dated into the future must not outlast the limit.
bool is_in_effect(const ProblemSilence& silence, WallTime now) {
  return now < silence.until && silence.created_at < now + hours(1);
}

bool covers(const ProblemSilence& silence, const Problem& problem) {
  if (silence.problem != problem.id || silence.rule != problem.rule.view() || silence.node != problem.node ||
      silence.severity < problem.severity)
    return false;
  if (worst_caller_errors(problem) > 2 * silence.errors + kSilencedErrorsNoise) return false;
  if (counts_hosts(silence) && !includes_names(silence.nodes, problem.named_nodes)) return false;
  return problem.rule->infrastructure ||
         (silence.kind == problem.kind.view() && silence.service == problem.service &&
          includes_names(silence.services, problem.services));
}

Status permit_silence(Rights& rights, const ProblemSilence& silence) {
  const Need everything = to_write(AclResource::Operator);
  if (rights.allows(everything) || ProblemKind(silence.kind) == "cluster") return rights.require(everything);
  if (!silence.service.empty() && !ProblemRule(silence.rule)->infrastructure)
    return rights.require(to_write(AclResource::Service, silence.service));
  if (silence.node.empty() || ProblemRule(silence.rule) == "zone") return rights.require(everything);
  for (const std::string& node : silence.nodes)
    MESH_TRY_STATUS(rights.require(to_write(AclResource::Node, node)));
  return rights.require(to_write(AclResource::Node, silence.node));
}

std::optional<ProblemSilence> visible_silence(Rights& rights, ProblemSilence silence) {
  if (!rights.allows(to_read(AclResource::Operator))) {
    if (!permit_silence(rights, silence).ok()) return std::nullopt;
    std::erase_if(silence.services,
                  [&rights](const std::string& name) { return !rights.allows(to_read_endpoint(name)); });
    if (!silence.service.empty()) {  // its title can name any caller or host
      silence.title = fmt::format("A problem of {}", silence.service);
      silence.nodes = {};
    }
    if (!silence.node.empty() && !rights.allows(to_read(AclResource::Node, silence.node)))
      silence.node.clear();
  }
  redact_author(rights, silence.by);
  return silence;
}

}  // namespace mesh::model
