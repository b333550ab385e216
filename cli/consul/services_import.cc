// Copies a Consul agent's API registrations and tokens from its data directory. Applications such as Spring
// Cloud's register only at startup, so they would otherwise disappear when the agent is replaced.
#include <fmt/ranges.h>

#include <filesystem>
#include <map>

#include "base/clock.h"
#include "base/os/file.h"
#include "base/schema/message_json.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/config/saved_tokens.h"
#include "model/service/service.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kConsulRecordsMax = 16384;  // per folder

using ConsulRecords = std::map<std::string, JsonValue>;  // by path

struct ImportStep {
  std::string label;
  std::string path;
  std::string body;
};

Result<ConsulRecords> read_consul_records(const std::string& folder) {
  ConsulRecords records;
  std::error_code failure;
  for (std::filesystem::directory_iterator file(folder, failure), end; !failure && file != end;
       file.increment(failure)) {
    const std::string path = file->path().string();
    if (file->is_directory(failure) || path.ends_with("tmp")) continue;
    if (records.size() == kConsulRecordsMax)
      return error(Code::Invalid, "{} has more than {} files", folder, kConsulRecordsMax);
    MESH_TRY(text, read_file(path, ByteCount{JsonLimits{}.size_max}));
    MESH_TRY(json, parse_json(text).context("{}", path));
    records.emplace(path, std::move(json));
  }
  if (failure && failure != std::errc::no_such_file_or_directory)
    return error(Code::Io, "{}: {}", folder, failure.message());
  return records;
}

// Consul stores a sidecar as a separate service.
bool is_sidecar_record(const JsonValue& record) {
  const JsonValue& service = record.at("Service");
  return cell(service, "Kind") == "connect-proxy" &&
         cell(service, "ID") == cell(service.at("Proxy"), "DestinationServiceID") + "-sidecar-proxy";
}

void warn_of_ignored_fields(const std::string& label, const std::vector<std::string>& paths) {
  if (!paths.empty())
    print_warnings({fmt::format("{}: these fields have no effect: {}", label, fmt::join(paths, ", "))});
}

// Reading with these options collects the fields that meshd lacks.
FromJsonOptions collecting_ignored(std::vector<std::string>& paths) {
  const auto any = [](const MessageTable&, std::string_view, std::string_view) { return true; };
  return {.allow_idle = true, .may_ignore = any, .ignored = &paths};
}

class ImportPlan {
 public:
  Result<std::vector<ImportStep>> read(const std::string& data_dir) && {
    MESH_TRY(services, read_consul_records(data_dir + "/services"));
    MESH_TRY(checks, read_consul_records(data_dir + "/checks"));
    MESH_TRY(states, read_consul_records(data_dir + "/checks/state"));
    for (const auto& [path, state] : states) states_[cell(state, "CheckID")] = state;
    for (const auto& [path, record] : services) {
      const JsonValue& service = record.at("Service");
      if (cell(service, "ID").empty()) return error(Code::Invalid, "{} is not a Consul service record", path);
      (is_sidecar_record(record) ? sidecars_ : services_)[cell(service, "ID")] = service;
    }
    for (const auto& [path, record] : checks) MESH_TRY_STATUS(add_check(record).context("{}", path));
    std::vector<ImportStep> steps = std::move(first_steps_);
    for (const auto& [id, service] : services_)
      steps.push_back({"service " + id, "service/register", registration(id)});
    steps.insert(steps.end(), last_steps_.begin(), last_steps_.end());
    warn_of_dropped_parts();
    return steps;
  }

 private:
  void warn_of_dropped_parts() const {
    for (const auto* records : {&services_, &sidecars_}) {
      for (const auto& [id, service] : *records) {
        std::vector<std::string> ignored;
        (void)from_json<model::ServiceDefinition>(service,
                                                  collecting_ignored(ignored));  // the agent reports errors
        warn_of_ignored_fields("service " + id, ignored);
      }
    }
    for (const auto& [id, sidecar] : sidecars_) {
      const std::string parent = cell(sidecar.at("Proxy"), "DestinationServiceID");
      if (services_.contains(parent)) continue;
      print_warnings(
          {fmt::format("service {} is skipped, because {} was not registered through the API; "
                       "add its upstreams to that service's definition",
                       id, parent)});
    }
  }

  Status add_check(const JsonValue& record) {
    const JsonValue& row = record.at("Check");
    std::vector<std::string> ignored;
    MESH_TRY(check, from_json<model::CheckDefinition>(record.at("ChkType"), collecting_ignored(ignored)));
    check.check_id = cell(row, "CheckID");
    check.name = cell(row, "Name");
    check.notes = cell(row, "Notes");
    check.service_id = cell(row, "ServiceID");
    if (check.check_id.empty()) return error(Code::Invalid, "not a Consul check record");
    if (sidecars_.contains(check.service_id)) return {};
    const std::string label = "check " + check.check_id;
    warn_of_ignored_fields(label, ignored);
    const std::string enable = "?enable=true&reason=" + url_escape(check.notes);
    if (check.check_id == "_node_maintenance") {
      first_steps_.push_back({label, "maintenance" + enable, {}});
    } else if (check.check_id.starts_with("_service_maintenance:")) {
      last_steps_.push_back({label, "service/maintenance/" + url_escape(check.service_id) + enable, {}});
    } else {
      check.status = saved_status(check.check_id);
      if (!services_.contains(check.service_id))
        last_steps_.push_back({label, "check/register", to_json(check)});
      else
        checks_[check.service_id].push_back(std::move(check));
    }
    return {};
  }

  // The last report of a TTL check, unless it has expired.
  std::optional<model::CheckStatus> saved_status(const std::string& check_id) {
    const JsonValue& state = states_[check_id];
    const auto now = duration_cast<seconds>(wall_now().time_since_epoch()).count();
    if (state.at("Expires").integer().value_or(0) <= now) return std::nullopt;
    return enum_from_text<model::CheckStatus>(cell(state, "Status"));
  }

  // Includes the checks, so that an unhealthy instance is never listed as passing.
  std::string registration(const std::string& id) {
    const auto sidecar = sidecars_.find(id + "-sidecar-proxy");
    std::string body;
    JsonWriter out(body);
    out.begin_object();
    for (const auto& [name, value] : services_.at(id).members()) {
      if (name == "Connect" && sidecar != sidecars_.end()) continue;
      out.key(name);
      write_json(out, value);
    }
    if (sidecar != sidecars_.end()) {
      out.key("Connect");
      write_json(out, JsonValue(JsonMembers{{"SidecarService", sidecar->second}}));
    }
    out.key("Checks");
    out.begin_list();
    for (const model::CheckDefinition& check : checks_[id]) write_json(out, check);
    out.end_list();
    out.end_object();
    return body;
  }

  std::map<std::string, JsonValue> services_, sidecars_, states_;      // by ID
  std::map<std::string, std::vector<model::CheckDefinition>> checks_;  // by service ID
  std::vector<ImportStep> first_steps_, last_steps_;
};

// Returns whether the agent accepted a token. Consul also starts if it cannot use this file.
Result<bool> import_saved_tokens(Client& client, const std::string& data_dir) {
  const std::string path = model::consul_tokens_path(data_dir);
  const auto text = read_file(path, ByteCount{model::kSavedTokensFileBytesMax});
  if (!text.ok() && text.error().code == Code::NotFound) return false;
  const auto skip = [&path](const Error& why) {
    print_warnings({fmt::format("the tokens in {} are not imported: {}", path, why.message)});
    return false;
  };
  const auto tokens = text.ok() ? model::parse_consul_tokens(*text) : text.error();
  if (!tokens.ok()) return skip(tokens.error());
  // An empty import is sent too, because it ends the doctor's reminder.
  const auto response = client.call(net::HttpMethod::Put, "/v1/agent/token/import", to_json(*tokens));
  if (!response.ok() && !client.answered()) return response.error();
  if (*tokens == model::AgentTokens()) return false;
  if (!response.ok()) return skip(response.error());
  if (const auto warning = response->headers.get("X-Mesh-Warning")) print_warnings({std::string(*warning)});
  return true;
}

Status import_services(Invocation& run) {
  const std::string& data_dir = run.argument(0);
  MESH_TRY_STATUS(read_file(data_dir + "/node-id", ByteCount{JsonLimits{}.size_max})
                      .context("expected a Consul data directory"));
  MESH_TRY(steps, ImportPlan().read(data_dir));
  MESH_TRY(client, run.client());
  JsonList rows;
  std::string text = steps.empty() ? "the Consul agent has no API registrations\n" : "";
  MESH_TRY(has_tokens, import_saved_tokens(*client, data_dir));
  if (has_tokens) {
    text += "tokens: imported\n";
    rows.emplace_back(
        JsonMembers{{"Name", JsonValue(std::string("tokens"))}, {"Error", JsonValue(std::string())}});
  }
  for (const ImportStep& step : steps) {
    const auto response = client->call(net::HttpMethod::Put, "/v1/agent/" + step.path, step.body);
    if (!response.ok() && !client->answered()) return response.error();
    if (!response.ok()) run.set_exit(Exit::Error);
    const std::string failure = response.ok() ? "" : response.error().message;
    const std::string warning = response.ok()
                                    ? std::string(response->headers.get("X-Mesh-Warning").value_or(""))
                                    : "not imported: " + failure;
    if (!warning.empty()) print_warnings({step.label + ": " + warning});
    text += printable(step.label + (response.ok() ? ": imported" : ": failed: " + failure)) + "\n";
    rows.emplace_back(JsonMembers{{"Name", JsonValue(step.label)}, {"Error", JsonValue(failure)}});
  }
  run.show(JsonValue(std::move(rows)), text);
  return {};
}

}  // namespace

Command services_import_command() {
  return {.path = "services import",
          .summary = "Copy a Consul agent's API registrations and tokens to this agent",
          .details =
              "Registers the services and checks that applications registered through Consul's\n"
              "API, with their TTL status and maintenance mode. The directory is not modified.\n"
              "With token_persistence.enabled, it also copies the default and dns tokens.\n"
              "For services in Consul's configuration files, use 'meshctl config import'.",
          .arguments = {{.name = "DIRECTORY", .help = "the Consul agent's data_dir"}},
          .examples = {{"meshctl services import /opt/consul", "run after replacing Consul on this host"}},
          .run = import_services};
}

}  // namespace mesh::cli
