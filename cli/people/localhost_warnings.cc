#include "cli/people/localhost_warnings.h"

#include <set>

#include "cli/client.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/policy/principal.h"

namespace mesh::cli {

void warn_of_local_people(Client& client, std::span<const model::Intention> rules) {
  std::set<std::string, model::NameLess> destinations;
  for (const model::Intention& rule : rules)
    if (model::is_principal_source(rule.source) && !denies_everything(rule))
      destinations.insert(rule.destination);
  for (const std::string& destination : destinations) {
    const auto warnings = client.get_json("/v1/mesh/person-warnings?destination=" + url_escape(destination));
    if (!warnings.ok()) {
      print_warnings({fmt::format("cannot check whether people will look like localhost to {}: {}",
                                  destination, warnings.error().message)});
      continue;
    }
    for (const JsonValue& warning : warnings->items())
      print_warnings({std::string(warning.string().value_or(""))});
  }
}

}  // namespace mesh::cli
