// What meshctl checks and reports when it writes rules for people and groups. Main thread.
#pragma once

#include <span>

#include "base/result.h"
#include "model/policy/intention.h"

namespace mesh::cli {

class Client;
class Invocation;

// Invalid if the servers would reject a rule for an unknown person. It passes if the caller cannot read
// people.
[[nodiscard]] Status check_people_known(Client& client, std::span<const model::Intention> rules);

// After these rules were written, prints whom their names stand for. Warns if an allowed person cannot
// connect.
void show_people_in_rules(Invocation& run, std::span<const model::Intention> rules);

}  // namespace mesh::cli
