// The warning that an application will take an allowed person for a process of its own host. Main thread.
#pragma once

#include <span>

#include "model/policy/intention.h"

namespace mesh::cli {

class Client;

// Ignores rules that admit no person. The rules are stored, so a failed query is only another warning.
void warn_of_local_people(Client& client, std::span<const model::Intention> rules);

}  // namespace mesh::cli
