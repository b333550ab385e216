// meshctl people: the names of people and groups, their logins, and the hosts that forward for them.
#include <fmt/ranges.h>

#include <algorithm>

#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/people/people_client.h"
#include "model/policy/principal.h"

namespace mesh::cli {
namespace {

Result<std::string> principal_argument(const Invocation& run) {
  std::string name = model::principal_name(run.argument(0));
  MESH_TRY_STATUS(model::check_principal_name(name));
  return name;
}

Status change_people(Invocation& run, net::HttpMethod method, const std::string& path, Bytes body = {}) {
  MESH_TRY(client, run.client());
  const auto response = client->call(method, path, std::move(body));
  return response.ok() ? Status() : people_request_error(*client, response.error());
}

Result<model::ListedPrincipal> read_principal(Invocation& run, const std::string& name) {
  MESH_TRY(client, run.client());
  MESH_TRY(list, read_people(*client, name));
  if (!list.principals.empty()) return std::move(list.principals.front());
  return error(Code::NotFound, "the mesh does not know {}; 'meshctl people list' shows the names", name);
}

std::string signed_in_until(const model::ListedPrincipal& person) {
  WallTime last;
  for (const model::ListedLogin& login : person.logins)
    last = std::max(last, login.expires_at.value_or(WallTime::max()));
  return person.logins.empty()     ? ""
         : last == WallTime::max() ? "never"
                                   : format_time(std::chrono::floor<seconds>(last));
}

Status list_people(Invocation& run) {
  MESH_TRY(client, run.client());
  const auto json = client->get_json("/v1/mesh/people");
  if (!json.ok()) return people_request_error(*client, json.error());
  MESH_TRY(list, read_response<model::PeopleList>(*json));
  Table table({"NAME", "ISSUER", "SUBJECT", "LOGINS", "EXPIRES", "GROUPS"});
  table.allow_hiding({"GROUPS"});
  for (const model::ListedPrincipal& one : list.principals)
    table.add({one.name, one.issuer.empty() ? "operator" : one.issuer, one.subject,
               model::is_group_source(one.name) ? "" : std::to_string(one.logins.size()),
               signed_in_until(one), fmt::format("{}", fmt::join(one.groups, ", "))});
  const std::string hosts = list.hosts.empty() ? "none; run 'meshctl people enable HOST'"
                                               : fmt::format("{}", fmt::join(list.hosts, ", "));
  run.show(*json,
           fmt::format("{}\nForwarding hosts: {}\n",
                       list.principals.empty() ? "No people or groups\n" : table.text(), printable(hosts)));
  return {};
}

Status add_principal(Invocation& run) {
  MESH_TRY(name, principal_argument(run));
  MESH_TRY_STATUS(reject_empty_flag(run, "issuer"));
  if (run.flag("subject").empty())
    return error(Code::Invalid,
                 "--subject is required: a person's claim sub, or a group's value in the groups claim");
  const JsonValue body(
      JsonMembers{{"Issuer", JsonValue(run.flag("issuer"))}, {"Subject", JsonValue(run.flag("subject"))}});
  MESH_TRY_STATUS(
      change_people(run, net::HttpMethod::Put, "/v1/mesh/people/" + url_escape(name), json_text(body)));
  MESH_TRY(added, read_principal(run, name).context("after adding {}", name));
  MESH_TRY(json, parse_json(to_json(added)));
  run.show(json, binding_text(added) + "\n");
  return {};
}

Status remove_principal(Invocation& run) {
  MESH_TRY(name, principal_argument(run));
  MESH_TRY_STATUS(change_people(run, net::HttpMethod::Delete, "/v1/mesh/people/" + url_escape(name)));
  run.show(JsonValue(true), fmt::format("removed {}\n", printable(name)));
  return {};
}

Status log_person_out(Invocation& run) {
  MESH_TRY(name, principal_argument(run));
  if (model::is_group_source(name)) return error(Code::Invalid, "{} is a group; specify a person", name);
  MESH_TRY(person, read_principal(run, name));
  std::vector<std::string> deleted;
  for (const model::ListedLogin& login : person.logins) {
    MESH_TRY_STATUS(run.call(net::HttpMethod::Delete, "/v1/acl/token/" + url_escape(login.accessor))
                        .context("after deleting {} of the {} tokens of {}", deleted.size(),
                                 person.logins.size(), person.name));
    deleted.push_back(login.accessor);
  }
  std::string text = deleted.empty() ? fmt::format("{} has no live token\n", person.name)
                                     : fmt::format("deleted {} token{} of {}\n", deleted.size(),
                                                   deleted.size() == 1 ? "" : "s", person.name);
  if (!person.issuer.empty())
    text += "They can sign in again unless their account at the identity provider is disabled.\n";
  run.show(JsonValue(JsonMembers{{"Name", JsonValue(person.name)}, {"Deleted", json_list(deleted)}}), text);
  return {};
}

template <bool enabled>
Status set_forwarding_host(Invocation& run) {
  const std::string& host = run.argument(0);
  if (host.empty()) return error(Code::Invalid, "HOST is empty; specify a node name or ID");
  MESH_TRY_STATUS(change_people(run, enabled ? net::HttpMethod::Put : net::HttpMethod::Delete,
                                "/v1/mesh/forwarding-hosts/" + url_escape(host)));
  std::string text =
      fmt::format("{} may {}forward people's connections\n", printable(host), enabled ? "" : "not ");
  if (enabled)
    text +=
        "Its configuration was not checked. It needs ports.forward, and a certificate in https.certificate "
        "and\n"
        "https.key. People then use --address https://NAME:PORT, with a name from that certificate.\n";
  run.show(JsonValue(true), text);
  return {};
}

}  // namespace

std::vector<Command> people_commands() {
  const Argument name{.name = "NAME", .help = "person's name, with or without person/, or group/NAME"};
  const Argument host{.name = "HOST", .help = "node name or ID"};
  return {{.path = "people list",
           .summary = "List people and groups, their logins, and the forwarding hosts",
           .examples = {{"meshctl people list", "show the issuer and subject that each name stands for"}},
           .run = list_people},
          {.path = "people add",
           .summary = "Bind a name to a person or group of an identity provider",
           .details = "A person's first login does this automatically, and so does the first rule for a\n"
                      "group. Use it to write a rule before that login, or to name a group that the\n"
                      "provider identifies by an ID.",
           .arguments = {name},
           .flags = {{.name = "subject",
                      .value = "SUBJECT",
                      .help = "person's claim sub, or group's value in the groups claim (required)"},
                     {.name = "issuer",
                      .value = "URL",
                      .help = "OIDCDiscoveryURL of an auth method (default: the only one)"}},
           .examples = {{"meshctl people add alice@example.com --subject 00u1a2b3c4",
                         "reserve the name before the first login"},
                        {"meshctl people add group/dba --subject 6f1c0d52-93a7-4c1e-b0d4-2a8e5f7c9b31",
                         "name a group of Microsoft Entra ID"}},
           .run = add_principal},
          {.path = "people remove",
           .summary = "Free the name of a person or group",
           .details = "Delete its intentions and revoke its grants first. The person's tokens no longer\n"
                      "identify a person, but retain their API permissions; run 'meshctl people logout'\n"
                      "first to delete them. A new login adds the person again.",
           .arguments = {name},
           .examples = {{"meshctl people remove alice@example.com", "another person can then get this name"}},
           .run = remove_principal},
          {.path = "people logout",
           .summary = "Delete all tokens of a person, which closes their connections",
           .arguments = {{.name = "NAME", .help = "person's name, with or without person/"}},
           .examples = {{"meshctl people logout alice@example.com",
                         "end the logins on a lost laptop, and all others"}},
           .run = log_person_out},
          {.path = "people enable",
           .summary = "Let a host forward people's connections to services",
           .details = "The host also needs ports.forward and an HTTPS certificate in its configuration.\n"
                      "It sees people's tokens and traffic, so protect it like a bastion host.\n"
                      "See docs/people.md.",
           .arguments = {host},
           .examples = {{"meshctl people enable edge-1", "accept 'meshctl forward' on edge-1"}},
           .run = set_forwarding_host<true>},
          {.path = "people disable",
           .summary = "Stop a host from forwarding people's connections",
           .arguments = {host},
           .examples = {{"meshctl people disable edge-1", "the connections through edge-1 are closed"}},
           .run = set_forwarding_host<false>}};
}

}  // namespace mesh::cli
