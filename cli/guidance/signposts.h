// The tables that lead a user to the right meshctl command. A test checks each command that they name.
#pragma once

#include <string_view>
#include <vector>

#include "cli/command.h"

namespace mesh::cli {

// The paths that `meshctl --help` begins with, in the order of use.
[[nodiscard]] std::vector<std::string_view> first_commands();

// Every noun belongs to exactly one topic, and no topic has the name of a noun.
[[nodiscard]] std::vector<Topic> help_topics();

// Consul's commands that meshctl spells differently. Keep docs/reference/migration.md in agreement.
[[nodiscard]] std::vector<Equivalent> consul_equivalents();

}  // namespace mesh::cli
