// Requests about people and groups, for the commands that share them. Main thread.
#pragma once

#include <string>
#include <string_view>

#include "cli/client.h"
#include "model/policy/people_list.h"

namespace mesh::cli {

// Every principal, or the one with this name, and the forwarding hosts. It includes every acknowledged write.
// Errors: Unsupported if the agent runs an older release; otherwise those of the agent.
[[nodiscard]] Result<model::PeopleList> read_people(Client& client, std::string_view name = {});

// For a failed request that names a person: Unsupported if the agent runs an older release, or else
// `failure`.
[[nodiscard]] Error people_request_error(Client& client, Error failure);

// "person/alice@example.com is the subject 8f2c of https://login.example.com"
[[nodiscard]] std::string binding_text(const model::ListedPrincipal& principal);

}  // namespace mesh::cli
