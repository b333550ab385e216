// Mesh-wide views: the health summary, the web UI's link, and the --node flag of the diagnostic commands.
#include <unistd.h>

#include "base/schema/message_json.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/terminal.h"
#include "model/catalog/health_summary.h"

namespace mesh::cli {
namespace {

template <class Counts>
std::string counts_table(const char* heading, const std::vector<Counts>& rows) {
  Table table({heading, "STATUS", "INSTANCES", "PASSING", "WARNING", "CRITICAL"});
  for (const Counts& row : rows) {
    const std::optional<model::CheckStatus> status = row.status;
    table.add({row.name, status ? std::string(enum_text(*status)) : "unknown", std::to_string(row.instances),
               std::to_string(row.passing), std::to_string(row.warning), std::to_string(row.critical)});
  }
  return table.text();
}

// Explains the rows whose status the counts alone may not.
template <class Counts>
std::string problem_titles(const std::vector<Counts>& rows) {
  std::string text;
  for (const Counts& row : rows)
    if (!row.problem.empty()) text += printable(fmt::format("{}: {}", row.name, row.problem)) + "\n";
  return text.empty() ? text : fmt::format("\n{}run 'meshctl problems' for the causes\n", text);
}

Status show_health_summary(Invocation& run) {
  const bool by_node = run.has("nodes");
  MESH_TRY(json, run.get_json(fmt::format("/v1/mesh/summary?only={}", by_node ? "nodes" : "services")));
  MESH_TRY(summary, read_response<model::HealthSummary>(json));
  std::string text =
      by_node ? counts_table("NODE", summary.nodes) : counts_table("SERVICE", summary.services);
  if (terminal().interactive) {
    text += by_node ? problem_titles(summary.nodes) : problem_titles(summary.services);
    if (!summary.traffic_known)
      text += paint(Tone::Warning, "traffic is unknown, so STATUS may miss failing calls") + "\n";
  }
  if (summary.stale)
    text += fmt::format("this data is {} s old: {}\n", summary.age_seconds, printable(summary.stale_reason));
  run.show(json, text);
  return {};
}

Status print_ui_link(Invocation& run) {
  MESH_TRY(settings, run.get_json("/v1/mesh/ui"));
  MESH_TRY(client, run.client());
  std::string url = run.flag("url", client->is_remote() ? client->agent() : cell(settings, "URL"));
  if (url.empty())
    return error(Code::Precondition, "the agent has no HTTP port; set ports.http, or specify --url");
  if (!url.starts_with("http://") && !url.starts_with("https://"))
    return error(Code::Invalid, "--url: '{}' must start with http:// or https://", url);
  if (!url.ends_with('/')) url += '/';
  if (!url.ends_with("/ui/")) url += "ui/";
  MESH_TRY(created, run.call_json(net::HttpMethod::Post, "/v1/mesh/ui/codes"));
  const std::string code = cell(created, "Code");
  if (!code.empty()) url += "#code=" + code;
  run.show(JsonValue(JsonMembers{{"URL", JsonValue(url)}}), printable(url) + "\n");
  if (code.empty())
    fmt::print(stderr, "this link is anonymous; to sign in, run 'meshctl login'{} or use --secret-file\n",
               geteuid() == 0 ? "" : ", run as root");
  return {};
}

}  // namespace

Flag remote_node_flag() {
  return {.name = "node",
          .value = "NAME",
          .help = "run on this node instead; needs a token, or root on a server"};
}

Result<std::string> remote_node_query(const Invocation& run, Client& client) {
  if (!run.has("node")) return std::string();
  MESH_TRY_STATUS(reject_empty_flag(run, "node"));
  // An older agent would ignore the parameter and describe its own host.
  const auto probe = client.get_json("/v1/mesh/rights");
  if (probe.ok()) return "&node=" + url_escape(run.flag("node"));
  if (probe.error().code != Code::NotFound) return probe.error();
  return error(Code::Unsupported, "the local agent does not support --node; upgrade and restart it");
}

std::vector<Command> overview_commands() {
  return {
      {.path = "summary",
       .summary = "Count healthy instances by service or node, worst first",
       .flags = {{.name = "nodes", .help = "count by node instead of by service"}},
       .examples = {{"meshctl summary", "find the services with failing instances"}},
       .run = show_health_summary},
      {.path = "ui",
       .summary = "Print a sign-in link for the web UI",
       .details = "The link works once, within a minute. It starts an 8-hour session on this agent\n"
                  "with your permissions.",
       .flags = {{.name = "url", .value = "URL", .help = "this agent's address as the browser reaches it"}},
       .examples = {{"meshctl ui", "print a link for a browser on this host"},
                    {"meshctl ui --url https://mesh.example.com", "print a link through a reverse proxy"}},
       .run = print_ui_link}};
}

}  // namespace mesh::cli
