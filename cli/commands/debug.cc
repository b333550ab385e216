// `meshctl debug`: writes a support bundle. It never reads KV data, ACL objects, key files or snapshots.
#include <fcntl.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "base/clock.h"
#include "base/os/fd.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "base/version.h"
#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/debug/host_files.h"
#include "cli/debug/redactor.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/telemetry/finding.h"
#include "net/http/gzip.h"
#include "net/tar.h"

namespace mesh::cli {
namespace {

constexpr auto kBundleRoutes = std::to_array<std::pair<std::string_view, std::string_view>>({
    {"doctor.json", "/v1/mesh/doctor"},
    {"members.json", "/v1/agent/members"},
    {"nodes.json", "/v1/catalog/nodes?stale"},
    {"services.json", "/v1/agent/services"},
    {"checks.json", "/v1/agent/checks"},
    {"connections.json", "/v1/mesh/connections"},
    {"intentions.json", "/v1/connect/intentions?stale"},
    {"peerings.json", "/v1/peerings?stale"},
    {"cluster.json", "/v1/mesh/cluster"},
});
constexpr auto kBundleEntryKinds = std::to_array<std::string_view>(
    {"service-defaults", "service-resolver", "service-splitter", "service-router", "proxy-defaults",
     "jwt-provider", "ingress-gateway", "api-gateway", "http-route", "tcp-route"});

// A part that cannot be collected is listed in the manifest, since a bundle is most useful on a broken host.
class SupportBundle {
 public:
  void add_json(std::string_view name, const Result<JsonValue>& content) {
    if (content.ok())
      documents_.emplace_back(name, redactor_.filter(*content));
    else
      missing_.emplace_back(name, JsonValue(content.error().message));
  }

  void add_text(std::string_view name, const Result<std::string>& content) {
    if (content.ok())
      texts_.emplace_back(name, *content);
    else
      missing_.emplace_back(name, JsonValue(content.error().message));
  }

  [[nodiscard]] JsonValue missing() const { return redactor_.scrub(JsonValue(missing_)); }

  [[nodiscard]] Bytes archive(WallTime now) const {
    Bytes tar;
    const auto add_file = [&](const std::string& name, ByteView content) {
      tar += net::tar_member("meshd-debug/" + name, content, now);
    };
    const auto add_document = [&](const std::string& name, const JsonValue& value) {
      std::string text;
      JsonWriter writer(text, {.pretty = true});
      write_json(writer, value);
      add_file(name, text + "\n");
    };
    add_document("manifest.json", JsonValue(JsonMembers{{"Version", JsonValue(std::string(version()))},
                                                        {"Created", JsonValue(format_time(now))},
                                                        {"Missing", missing()}}));
    for (const auto& [name, value] : documents_) add_document(name, redactor_.scrub(value));
    for (const auto& [name, text] : texts_) add_file(name, redactor_.scrub(text));
    tar.append(2 * net::kTarBlock, '\0');
    return net::Gzip().compress(std::move(tar));
  }

 private:
  Redactor redactor_;
  JsonMembers documents_;
  std::vector<std::pair<std::string, std::string>> texts_;
  JsonMembers missing_;
};

void collect_from_agent(const Invocation& run, Client& client, SupportBundle& bundle) {
  const auto self = client.get_json("/v1/agent/self");
  bundle.add_json("agent.json", self);
  if (!client.answered())
    return bundle.add_json("doctor.json", parse_json(to_json(look_without_agent(run, self.error()))));
  for (const auto& [name, route] : kBundleRoutes) bundle.add_json(name, client.get_json(route));
  for (const std::string_view kind : kBundleEntryKinds) {
    const auto entries = client.get_json(fmt::format("/v1/config/{}?stale", kind));
    if (!entries.ok() || !entries->items().empty())
      bundle.add_json(fmt::format("entries/{}.json", kind), entries);
  }
  const auto metrics = client.call(net::HttpMethod::Get, "/v1/agent/metrics?format=prometheus");
  bundle.add_text("metrics.txt", metrics.ok() ? Result<std::string>(metrics->body) : metrics.error());
}

// Never replaces a file or follows a symbolic link: root often runs this in /tmp.
Status write_new_bundle(const std::string& path, ByteView content) {
  const UniqueFd fd(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!fd && errno == EEXIST)
    return error(Code::Conflict, "{} already exists; choose another name with --output", path);
  if (!fd) return io_error("create " + path, errno);
  while (!content.empty()) {
    const ssize_t written = write(fd.get(), content.data(), content.size());
    if (written < 0) {
      const int cause = errno;
      unlink(path.c_str());
      return io_error("write " + path, cause);
    }
    content.remove_prefix(static_cast<std::size_t>(written));
  }
  return {};
}

Status debug(Invocation& run) {
  MESH_TRY(client, run.client());
  const model::ConfigSources sources = config_sources(run);
  const auto config = load_config(sources);
  SupportBundle bundle;
  collect_from_agent(run, *client, bundle);
  bundle.add_json("configuration.json", read_config_trees(sources));
  bundle.add_text("data-dir.txt", config.ok() ? list_data_dir(config->data_dir)
                                              : error(Code::Invalid, "the configuration is invalid"));
  const auto crashes =
      read_crash_reports(config.ok() ? config->run_dir : model::Config().run_dir, !client->answered());
  if (!crashes.ok() || !crashes->empty()) bundle.add_text("crashes.txt", crashes);
  bundle.add_text("system.txt", describe_system());
  if (!run.has("no-logs")) bundle.add_text("log.txt", read_recent_log(run.flag("log-file")));

  const WallTime now = std::chrono::floor<seconds>(wall_now());
  std::string name = fmt::format("meshd-debug-{}.tar.gz", format_time(now));
  std::erase(name, ':');  // tar would read the name as HOST:PATH
  const std::string path = run.flag("output", name);
  MESH_TRY_STATUS(write_new_bundle(path, bundle.archive(now)));
  const JsonValue missing = bundle.missing();
  std::string text;
  for (const auto& [part, why] : missing.members())
    text += fmt::format("Skipped {}: {}\n", part, printable(why.string().value_or("")));
  run.show(JsonValue(JsonMembers{{"File", JsonValue(path)}, {"Missing", missing}}),
           fmt::format("{}Wrote {}\nSecrets are redacted, but host names, service names and addresses are "
                       "not. Review it before sharing.\n",
                       text, path));
  return {};
}

}  // namespace

Command debug_command() {
  return {
      .path = "debug",
      .summary = "Write a support bundle without secrets",
      .details =
          "Collects doctor findings, cluster state, services, policy, metrics,\n"
          "configuration and recent logs in a .tar.gz file. If the agent is down, it\n"
          "collects what is on disk. Run it as root.",
      .flags =
          {{.name = "output", .value = "FILE", .help = "file to create (default: meshd-debug-TIME.tar.gz)"},
           {.name = "log-file",
            .value = "FILE",
            .help = "read the agent log from this file instead of the journal"},
           {.name = "no-logs", .help = "omit the agent log"},
           {.name = "config", .value = "FILE", .help = "configuration file (default: /etc/meshd/meshd.yaml)"},
           {.name = "conf-dir",
            .value = "DIR",
            .help = "configuration directory (default: /etc/meshd/conf.d)"}},
      .examples = {{"meshctl debug", "writes the bundle to the current directory"}},
      .run = debug};
}

}  // namespace mesh::cli
