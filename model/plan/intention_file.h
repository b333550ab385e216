// Intentions in files, as Consul's service-intentions entries: for 'meshctl intentions suggest', 'test' and 'meshctl apply'. Pure; any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "model/plan/config_entries.h"
#include "model/policy/service_intentions.h"

namespace mesh::model {

// What read_policy_file() reads; of requests the paths and methods. REQUIRES that those of one destination stand together.
[[nodiscard]] std::string yaml_of(const std::vector<model::Intention>& intentions);
// The same, followed by the other stored rules of these destinations, so that applying the text deletes none.
[[nodiscard]] Result<std::string> suggestion_yaml(const std::vector<Intention>& proposed, const std::vector<Intention>& stored);

// How they are with these written over them; pairs that are in both come from `file`.
[[nodiscard]] std::vector<model::Intention> laid_over(const std::vector<model::Intention>& present, const std::vector<model::Intention>& file);

// With the descriptions and meta of the present ones where the file has none, in the order in which to write them: a narrow one is there
// before a wide one that it is an exception from.
[[nodiscard]] std::vector<model::Intention> to_write(std::vector<model::Intention> file, const std::vector<model::Intention>& present);

// As if each request had the tokens that these ask for.
[[nodiscard]] model::Intention without_tokens(model::Intention intention);
[[nodiscard]] bool asks_for_tokens(const model::Intention& intention);

[[nodiscard]] PolicyChange change_of(const model::Intention& wanted, const std::vector<model::Intention>& present);
[[nodiscard]] PolicyChange deletion_of(const Intention& stored);

// The file's rules after model::prepare_write, whose errors it returns.
[[nodiscard]] Result<std::vector<model::Intention>> prepared_rules(std::vector<model::Intention> file,
                                                                   const std::vector<model::Intention>& present);

}  // namespace mesh::model
