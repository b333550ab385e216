// Configuration entries of the kind service-intentions for the handlers of /v1/config. The catalog has no such rows: an
// entry is all intentions to one destination.
#pragma once

#include <memory>

#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "model/policy/service_intentions.h"

namespace mesh::agent {

[[nodiscard]] std::vector<model::ServiceIntentions> all_service_intentions(const model::Catalog& catalog);
[[nodiscard]] Status list_service_intentions(Reading& reading);
// Of the destination that is the second argument of the path.
[[nodiscard]] Status show_service_intentions(Reading& reading);
// Deletes the rules that the entry in the body omits. Atomic, unless check_atomic() fails (mesh/intention_batches.h).
void put_service_intentions(std::unique_ptr<Call> call);
void delete_service_intentions(std::unique_ptr<Call> call);
// Masks credentials unless the caller may write the entry.
[[nodiscard]] model::ServiceIntentions shown_intentions(Reading& reading, model::ServiceIntentions entry);

}  // namespace mesh::agent
