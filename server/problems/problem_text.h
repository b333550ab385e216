// Building blocks for the lists and actions of a problem. Pure; any thread.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <span>

#include "model/problems/problem_names.h"

namespace mesh::server {

// Appends `value` unless it is empty or already there.
void add_name(std::vector<std::string>& names, std::string_view value);
// "a", "a and b", or "a, b, c and 4 more".
[[nodiscard]] std::string name_list(std::span<const std::string> names);

// Runs `meshctl VERB ARGUMENT OPTIONS`, with the argument quoted for the shell. The action has no command if
// the argument could be read as an option or contains a control character.
[[nodiscard]] model::ProblemAction command_action(std::string text, std::string_view verb,
                                                  std::string_view argument = {},
                                                  std::string_view options = {});
// The same with two arguments.
[[nodiscard]] model::ProblemAction pair_action(std::string text, std::string_view verb,
                                               std::string_view source, std::string_view destination);
[[nodiscard]] model::ProblemAction advice_action(std::string text);
[[nodiscard]] model::ProblemAction doctor_action(std::string_view node);
// Without `node`, the command selects any host of the source.
[[nodiscard]] model::ProblemAction probe_action(const std::string& source, const std::string& destination,
                                                std::string_view node = {});

// A warning, with one action unless `advice` is empty.
[[nodiscard]] model::Problem basic_problem(std::string id, model::ProblemRule rule, std::string title,
                                           std::string cause, std::string advice = {});
// The same for the kind "cluster". It is timed to the second.
[[nodiscard]] model::Problem cluster_problem(std::string id, model::ProblemRule rule, std::string title,
                                             std::string cause, WallTime since);
// Such as "4.2 ms" or "1.3 s".
[[nodiscard]] std::string rough_seconds(double value);
// Removes the digits that the finder's single-precision counts cannot support.
[[nodiscard]] double rounded_figure(double value);

// Adds what `other` knows to `into`, which keeps its title and cause.
void merge_problem(model::Problem& into, const model::Problem& other);
// The same, without the services that `other` affects.
void merge_details(model::Problem& into, const model::Problem& other);
// Only the events, and the names that a viewer must be able to read to see the text of `other`.
void merge_names(model::Problem& into, const model::Problem& other);
// Removes duplicates and applies the limits on lists and texts.
void trim_problem(model::Problem& problem);

}  // namespace mesh::server
