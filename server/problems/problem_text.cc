#include "server/problems/problem_text.h"

#include <cmath>

#include "base/ascii.h"
#include "base/text/shell.h"
#include "base/text/utf8.h"

namespace mesh::server {
namespace {

constexpr std::size_t kProblemTextMax = 600;
constexpr std::size_t kProblemCallersMax = 50;
constexpr std::size_t kProblemListMax = 8;
constexpr std::size_t kNamesShown = 3;

// Shell quoting does not keep meshctl from reading a name as an option, such as another agent's address.
bool is_safe_argument(std::string_view name) {
  return !name.starts_with('-') && std::ranges::none_of(name, is_control_byte);
}

void trim_sentence(std::string& text) {
  text.resize(cut_text(text, kProblemTextMax).size());
  std::ranges::replace_if(text, is_control_byte, ' ');
}

template <class Item>
void append_items(std::vector<Item>& into, const std::vector<Item>& more) {
  into.insert(into.end(), more.begin(), more.end());
}

template <class Item, class Key>
void keep_first_distinct(std::vector<Item>& items, std::size_t count_max, Key key) {
  std::vector<Item> kept;
  for (Item& item : items) {
    if (kept.size() == count_max) break;
    if (std::ranges::none_of(kept, [&](const Item& known) { return key(known) == key(item); }))
      kept.push_back(std::move(item));
  }
  items = std::move(kept);
}

}  // namespace

std::string rough_seconds(double value) {
  const bool millis = value < 0.9995;
  const double shown = millis ? value * 1000 : value;
  return fmt::format("{:g} {}", shown < 10 ? std::round(shown * 10) / 10 : std::round(shown),
                     millis ? "ms" : "s");
}

double rounded_figure(double value) { return std::round(value * 1e5) / 1e5; }

void add_name(std::vector<std::string>& names, std::string_view value) {
  if (!value.empty() && std::ranges::find(names, value) == names.end()) names.emplace_back(value);
}

std::string name_list(std::span<const std::string> names) {
  std::string text;
  for (std::size_t i = 0; i < std::min(names.size(), kNamesShown); ++i) {
    if (i > 0) text += i + 1 == names.size() ? " and " : ", ";
    text += names[i];
  }
  if (names.size() > kNamesShown) text += fmt::format(" and {} more", names.size() - kNamesShown);
  return text;
}

model::ProblemAction command_action(std::string text, std::string_view verb, std::string_view argument,
                                    std::string_view options) {
  model::ProblemAction action = advice_action(std::move(text));
  if (!is_safe_argument(argument)) return action;
  action.kind = "command";
  action.command = fmt::format("meshctl {}{}{}{}{}", verb, argument.empty() ? "" : " ", shell_word(argument),
                               options.empty() ? "" : " ", options);
  return action;
}

model::ProblemAction pair_action(std::string text, std::string_view verb, std::string_view source,
                                 std::string_view destination) {
  if (!is_safe_argument(destination)) return advice_action(std::move(text));
  return command_action(std::move(text), verb, source, shell_word(destination));
}

model::ProblemAction advice_action(std::string text) { return {.kind = "advice", .text = std::move(text)}; }

model::ProblemAction doctor_action(std::string_view node) {
  // Unreachable hosts make doctor exceed the default timeout.
  return command_action(fmt::format("Diagnose host {}.", node), "doctor --node", node, "--timeout 45s");
}

model::ProblemAction probe_action(const std::string& source, const std::string& destination,
                                  std::string_view node) {
  model::ProblemAction probe =
      pair_action("Test each hop of the call.", "explain --probe", source, destination);
  if (probe.command.empty() || !is_safe_argument(node)) return advice_action(probe.text);
  if (node.empty()) return {"probe", probe.text, probe.command, source, destination};
  // An action of the kind "probe" cannot name a host.
  probe.command += fmt::format(" --node {} --timeout 45s", shell_word(node));
  return probe;
}

model::Problem basic_problem(std::string id, model::ProblemRule rule, std::string title, std::string cause,
                             std::string advice) {
  model::Problem problem{.id = std::move(id), .title = std::move(title), .cause = std::move(cause)};
  problem.rule = rule;
  if (!advice.empty()) problem.actions = {advice_action(std::move(advice))};
  return problem;
}

model::Problem cluster_problem(std::string id, model::ProblemRule rule, std::string title, std::string cause,
                               WallTime since) {
  model::Problem problem = basic_problem(std::move(id), rule, std::move(title), std::move(cause));
  problem.kind = "cluster";
  problem.since = std::chrono::floor<seconds>(since);
  return problem;
}

void merge_problem(model::Problem& into, const model::Problem& other) {
  append_items(into.services, other.services);
  merge_details(into, other);
}

void merge_details(model::Problem& into, const model::Problem& other) {
  into.severity = std::max(into.severity, other.severity);
  into.since = std::min(into.since, other.since);
  into.has_traffic = into.has_traffic || other.has_traffic;
  if (other.cause != into.cause) into.evidence.push_back(other.cause);
  append_items(into.evidence, other.evidence);
  append_items(into.callers, other.callers);
  append_items(into.actions, other.actions);
  if (into.common.empty()) into.common = other.common;
  if (other.path.size() > into.path.size() && (into.path.empty() || other.service == into.service))
    into.path = other.path;
  if (into.resource.empty()) into.resource = other.resource;
  merge_names(into, other);
}

void merge_names(model::Problem& into, const model::Problem& other) {
  append_items(into.events, other.events);
  into.named_services.push_back(other.service);
  append_items(into.named_services, other.named_services);
  append_items(into.named_nodes, other.named_nodes);
  append_items(into.named_agents, other.named_agents);
  into.named_nodes.push_back(other.node);
  append_items(into.named_kinds, other.named_kinds);
}

void trim_problem(model::Problem& problem) {
  // An event that the limit removes below may still be mentioned in the text.
  for (const model::ProblemEvent& event : problem.events) {
    problem.named_nodes.push_back(event.node);
    append_items(problem.named_services, event.services);
    problem.named_kinds.push_back(event.kind);
  }
  for (auto* names :
       {&problem.services, &problem.named_services, &problem.named_nodes, &problem.named_agents}) {
    std::ranges::sort(*names);
    names->erase(std::unique(names->begin(), names->end()), names->end());
    std::erase(*names, std::string());
  }
  keep_first_distinct(problem.named_kinds, SIZE_MAX, std::identity());
  keep_first_distinct(problem.callers, kProblemCallersMax,
                      [](const auto& c) { return std::tie(c.name, c.via); });
  keep_first_distinct(problem.evidence, kProblemListMax, std::identity());
  keep_first_distinct(problem.events, kProblemListMax,
                      [](const auto& e) { return std::tie(e.time, e.kind, e.name); });
  keep_first_distinct(problem.actions, kProblemListMax,
                      [](const auto& a) { return std::string_view(a.command.empty() ? a.text : a.command); });
  trim_sentence(problem.title);
  trim_sentence(problem.cause);
  for (std::string& text : problem.evidence) trim_sentence(text);
  for (model::ProblemAction& action : problem.actions) trim_sentence(action.text);
}

}  // namespace mesh::server
