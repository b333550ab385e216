#include "cli/people/people_client.h"

#include "cli/output.h"
#include "model/policy/principal.h"

namespace mesh::cli {

Result<model::PeopleList> read_people(Client& client, std::string_view name) {
  const auto json = client.get_json("/v1/mesh/people?consistent&name=" + url_escape(name));
  if (json.ok()) return read_response<model::PeopleList>(*json);
  if (client.last_status() != 404) return json.error();
  return error(
      Code::Unsupported,
      "the agent runs an older release, which does not support people or groups; upgrade it and the servers");
}

Error people_request_error(Client& client, Error failure) {
  if (failure.code != Code::NotFound && failure.code != Code::Invalid) return failure;
  const auto probe = read_people(client, "*");
  return !probe.ok() && probe.error().code == Code::Unsupported ? probe.error() : failure;
}

std::string binding_text(const model::ListedPrincipal& principal) {
  if (principal.issuer.empty()) return principal.name + " uses tokens that an operator issues";
  return printable(fmt::format("{} is the {} {} of {}", principal.name,
                               model::is_group_source(principal.name) ? "group" : "subject",
                               principal.subject, principal.issuer));
}

}  // namespace mesh::cli
