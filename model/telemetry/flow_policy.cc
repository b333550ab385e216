#include "model/telemetry/flow_policy.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "model/names.h"
#include "model/telemetry/path_template.h"

namespace mesh::model {

namespace {

using Methods = std::set<std::string>;
using Paths = std::map<std::string, Methods>;

bool got_through(const Flow& flow) { return flow.count > flow.refused; }

// Whether another permission allows the same already.
bool is_needless(const Paths& paths, const std::string& path, const Methods& methods) {
  return std::any_of(paths.begin(), paths.end(), [&](const auto& other) {
    return other.first != path && covers(other.first, path) && std::includes(other.second.begin(), other.second.end(), methods.begin(), methods.end());
  });
}

Permission permission_for(IntentionAction action, const std::string& path, const Methods& methods) {
  Permission permission;
  permission.action = action;
  permission.http = match_of(path);
  permission.http.methods.assign(methods.begin(), methods.end());
  return permission;
}

bool asks_for_more(const Intention& rule) {
  return rule.jwt || std::any_of(rule.permissions.begin(), rule.permissions.end(), [](const Permission& one) { return one.jwt || !one.http.header.empty(); });
}

// Policy has changed its mind: the same got through later. Of a template: only if nothing got through before, else it may tell ids apart.
bool is_over(const Flow& refused, const Flow& allowed) {
  const bool one_path = refused.path.find_first_of("{*") == std::string::npos;
  return one_path ? allowed.last_seen >= refused.last_seen : allowed.first_seen > refused.last_seen;
}

// What one service asked of another.
class Pair {
 public:
  Pair(const std::vector<const Flow*>& flows, std::vector<std::string>& notes) : notes_(notes), name_(fmt::format("{} -> {}", flows.front()->source, flows.front()->destination)) {
    std::map<std::pair<std::string, std::string>, const Flow*> allowed;
    for (const Flow* flow : flows)
      if (verdict_of(*flow) == Verdict::Allowed) allowed[{flow->method, flow->path}] = flow;
    for (const Flow* flow : flows) {
      if (verdict_of(*flow) != Verdict::Refused) continue;
      const auto later = allowed.find({flow->method, flow->path});
      if (later == allowed.end() || !is_over(*flow, *later->second)) refused_.push_back(flow);
    }
    for (const auto& [what, flow] : allowed) allowed_.push_back(flow);
    if (std::any_of(flows.begin(), flows.end(), [](const Flow* flow) { return verdict_of(*flow) == Verdict::Granted; })) note("traffic allowed by a grant is not proposed");
    else if (allowed_.empty()) note("denied, so not proposed");
  }

  [[nodiscard]] std::optional<Intention> intention() {
    if (allowed_.empty()) return std::nullopt;
    Intention out;
    out.source = allowed_.front()->source;
    out.destination = allowed_.front()->destination;
    if (!allowed_.front()->method.empty()) out.permissions = permissions();
    else if (refused_.empty()) out.action = IntentionAction::Allow;
    else note("some connections were allowed, but other connections or requests were denied: not proposed");
    const bool any = out.action == IntentionAction::Allow || !out.permissions.empty();
    return any ? std::optional(std::move(out)) : std::nullopt;
  }

 private:
  void note(std::string_view text) { notes_.push_back(fmt::format("{}: {}", name_, text)); }

  // Each path needs a permission. Methods apart: what one of them asked for is not for the others.
  Paths allowed_paths() {
    std::map<std::string, std::vector<std::string>> by_method;
    for (const Flow* flow : allowed_) {
      if (flow->method == kOtherMethod) note("nonstandard methods are not proposed");
      else if (!flow->path.empty()) by_method[flow->method].push_back(flow->path);
    }
    Paths out;
    for (const auto& [method, paths] : by_method)
      for (const std::string& path : paths) out[path].insert(method);
    if (out.size() <= kPermissionsMax) return out;
    out.clear();
    for (const auto& [method, paths] : by_method)
      for (const auto& [from, to] : fold_paths(paths, std::max<std::size_t>(kPermissionsMax / by_method.size(), 1))) out[to].insert(method);
    note(fmt::format("widened, more than {} paths were seen", kPermissionsMax));
    return out;
  }

  // What was refused among that is denied first; where the template is the same nobody can tell them apart.
  Paths refused_among(Paths& allowed) {
    Paths out;
    for (const Flow* refused : refused_)
      for (auto& [path, methods] : allowed) {
        if (!methods.contains(refused->method) || !covers(path, refused->path)) continue;
        if (path != refused->path) {
          out[refused->path].insert(refused->method);
          continue;
        }
        methods.erase(refused->method);
        note(fmt::format("{} {} was also denied: not proposed", refused->method, path));
      }
    std::erase_if(allowed, [](const auto& one) { return one.second.empty(); });
    return out;
  }

  std::vector<Permission> permissions() {
    Paths paths = allowed_paths();
    const Paths refused = refused_among(paths);
    std::vector<Permission> out;
    if (paths.empty()) return out;
    for (const auto& [path, methods] : refused) out.push_back(permission_for(IntentionAction::Deny, path, methods));
    for (const auto& [path, methods] : paths)
      if (!is_needless(paths, path, methods)) out.push_back(permission_for(IntentionAction::Allow, path, methods));
    if (out.size() <= kPermissionsMax) return out;
    note("too many denied requests overlap the allowed ones: not proposed");
    return {};
  }

  std::vector<std::string>& notes_;
  std::string name_;
  std::vector<const Flow*> allowed_;  // connections first
  std::vector<const Flow*> refused_;
};

}  // namespace

const Intention* rule_for(const std::vector<Intention>& present, std::string_view source, std::string_view destination) {
  const auto names = [](std::string_view pattern, std::string_view name) { return pattern == kAnyService || same_name(pattern, name); };
  const Intention* best = nullptr;
  for (const Intention& one : present) {
    const bool from_source = one.source == wildcard_for(source) || same_name(one.source, source);
    if (!from_source || !names(one.destination, destination) || is_inactive(one)) continue;
    if (best == nullptr || intention_precedence(one.source, one.destination) > intention_precedence(best->source, best->destination)) best = &one;
  }
  return best;
}

Proposal propose(const std::vector<Flow>& flows, const std::vector<Intention>& present) {
  std::map<std::pair<std::string, std::string>, std::vector<const Flow*>> pairs;
  for (const Flow& flow : flows) pairs[{flow.destination, flow.source}].push_back(&flow);
  Proposal out;
  for (const auto& [names, seen] : pairs) {
    const Intention* const rule = rule_for(present, names.second, names.first);
    if (rule != nullptr && asks_for_more(*rule)) {
      out.notes.push_back(fmt::format("{} -> {}: intention left unchanged because it matches on tokens or headers, which are not recorded", names.second, names.first));
      continue;
    }
    if (auto intention = Pair(seen, out.notes).intention()) out.intentions.push_back(std::move(*intention));
  }
  return out;
}

FlowFate fate_of(const Flow& flow, const IntentionRules& rules) {
  if (verdict_of(flow) == Verdict::Granted || flow.source == kAnyPerson) return FlowFate::Same;  // or a person whom ACLs hide
  const std::vector<std::string> paths = flow.path.empty() ? std::vector<std::string>(1) : sample_paths(flow.path);
  std::size_t allowed = 0;
  for (const std::string& path : paths) {
    const HttpFacts request{flow.method, path, {}};
    const Decision decision = rules.decide(flow.source, flow.destination, flow.method.empty() ? nullptr : &request);
    const bool pathless = decision.by_request && path.empty();  // its path was not recorded, so assume that it is denied
    allowed += decision.allowed && !decision.audited() && !pathless ? 1 : 0;
  }
  if (got_through(flow)) return allowed == paths.size() ? FlowFate::Same : allowed == 0 ? FlowFate::Denied : FlowFate::PartDenied;
  return allowed == 0 ? FlowFate::Same : FlowFate::Allowed;
}

}  // namespace mesh::model
