// meshctl traffic: the mesh-wide rates, errors and latency, by service pair or by one dimension.
#include <algorithm>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "cli/problems/measurement_text.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::cli {
namespace {

std::string traffic_rate_cell(double rate) {
  return rate > 0 && rate < 0.01 ? "<0.01" : fmt::format("{:.{}f}", rate, rate < 10 ? 2 : 0);
}

std::string traffic_error_cell(double calls, double share) {
  if (calls == 0) return "-";
  return share > 0 && share < 0.001 ? "<0.1%" : fmt::format("{:.1f}%", 100 * share);
}

std::string traffic_latency_cell(double latency) {
  return latency == 0 ? "-" : fmt::format("{:.{}f}ms", 1000 * latency, latency < 0.0001 ? 2 : 1);
}

// Every HTTP request has a latency, so a group without one has no status either.
std::string client_error_cell(const model::TrafficGroup& row) {
  return row.median == 0 && row.client_errors == 0 ? "-" : traffic_error_cell(row.calls, row.client_errors);
}

// Programs parse the released columns, so new ones come last.
std::string traffic_pairs_text(const model::TrafficHistory& history) {
  Table table(
      {"SOURCE", "DESTINATION", "CALLS/S", "ERRORS", "MEDIAN", "P99", "MEAN", "TURNS/S", "ERROR-REPLIES"});
  table.allow_hiding({"MEDIAN", "TURNS/S"});
  for (const model::TrafficRates& row : history.pairs)
    table.add({row.source, row.destination, traffic_rate_cell(row.calls),
               traffic_error_cell(row.calls, row.errors), traffic_latency_cell(row.median),
               traffic_latency_cell(row.p99), measured_time_cell(row.mean),
               row.turns == 0 ? "-" : traffic_rate_cell(row.turns), measured_share_cell(row.error_replies)});
  return table.text();
}

std::string traffic_groups_text(const model::TrafficHistory& history, std::string heading) {
  for (char& c : heading)
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  const bool by_host = heading.ends_with("HOST");
  std::vector<std::string> heads{heading, "CALLS/S", "ERRORS", "RETRIED/S",    "MEDIAN",
                                 "P99",   "4XX",     "MEAN",   "ERROR-REPLIES"};
  if (by_host) heads.emplace_back("ROUND-TRIP");
  Table table(heads);
  table.allow_hiding({"MEDIAN", "RETRIED/S", "4XX"});
  for (const model::TrafficGroup& row : history.groups) {
    std::vector<std::string> cells{row.name,
                                   traffic_rate_cell(row.calls),
                                   traffic_error_cell(row.calls, row.errors),
                                   traffic_rate_cell(row.retried),
                                   traffic_latency_cell(row.median),
                                   traffic_latency_cell(row.p99),
                                   client_error_cell(row),
                                   measured_time_cell(row.mean),
                                   measured_share_cell(row.error_replies)};
    if (by_host) cells.push_back(measured_time_cell(row.round_trip));
    table.add(std::move(cells));
  }
  return table.text();
}

std::vector<std::string> traffic_warnings(const model::TrafficHistory& history, std::string_view by) {
  std::vector<std::string> warnings;
  Duration missing{};
  for (const model::TrafficGap& gap : history.gaps) missing += gap.to - gap.from;
  if (missing > Duration())
    warnings.push_back(fmt::format("{} of the last {} were not recorded; rates cover the recorded time only",
                                   format_duration(missing), format_duration(history.to - history.from)));
  if (history.pairs.empty() && !history.series.empty())
    warnings.emplace_back("no matching calls; hosts report traffic only with http_config.remote_diagnostics");
  if (!history.pairs.empty() && !by.empty() && history.groups.empty())
    warnings.push_back(fmt::format("none of these calls has a recorded {}", by));
  if (history.truncated)
    warnings.emplace_back(
        "some calls are missing: the history reached a limit, or an agent needs an upgrade");
  if (history.missing_reports != 0)
    warnings.push_back(
        fmt::format("rates may be too low, because reports from hosts were missing or late ({})",
                    history.missing_reports));
  if (history.filtered) warnings.emplace_back("ACLs hide some of the traffic from this token");
  return warnings;
}

Status show_traffic_history(Invocation& run) {
  std::string by = run.flag("by");
  if (by.ends_with("node")) by.replace(by.rfind("node"), std::string::npos, "host");
  std::string path = "/v1/mesh/traffic/history?since=" + url_escape(run.flag("since", "5m"));
  if (run.argument_count() > 0) path += "&destination=" + url_escape(run.argument(0));
  if (run.has("source")) path += "&source=" + url_escape(run.flag("source"));
  if (!by.empty()) path += "&by=" + url_escape(by);
  MESH_TRY(json, run.get_json(path));
  if (json.find("Gaps") == nullptr)
    return error(Code::Unsupported, "the local agent does not support this command; upgrade and restart it");
  MESH_TRY(history, read_response<model::TrafficHistory>(json));
  if (!run.json()) print_warnings(traffic_warnings(history, by));
  run.show(json, by.empty() ? traffic_pairs_text(history) : traffic_groups_text(history, by));
  warn_of_problems(run, run.argument_count() > 0 ? run.argument(0) : run.flag("source"));
  return {};
}

}  // namespace

std::vector<Command> traffic_commands() {
  return {
      {.path = "traffic",
       .summary = "Show rates, errors and latency across the mesh",
       .details = "A call is an HTTP or gRPC request, or a TCP connection that does not carry HTTP.\n"
                  "ERRORS is the share of calls that failed or that the mesh rejected. RETRIED/S\n"
                  "counts failed attempts that were repeated. 4XX is the share of applications' client\n"
                  "errors, which are not in ERRORS. The servers store a day of history.\n\n"
                  "MEAN is the response time of a request or a TCP turn, such as a database query.\n"
                  "ERROR-REPLIES is the share of Redis or PostgreSQL replies that report an error.\n"
                  "ROUND-TRIP, by host or caller-host, is the network's part. n/a means not measured.\n"
                  "MEDIAN, P99 and 4XX apply only to HTTP, and are - for other protocols.",
       .arguments = {{.name = "SERVICE", .help = "only calls to this service", .optional = true}},
       .flags = {{.name = "by",
                  .value = "DIMENSION",
                  .help = "group the calls, with the most errors first; node means host",
                  .choices = {"instance", "host", "zone", "subset", "path", "status", "reason", "caller-host",
                              "node", "caller-node"}},
                 {.name = "source", .value = "NAME", .help = "only calls from this service or person/NAME"},
                 {.name = "since", .value = "TIME", .help = "period, from 10s to 24h (default: 5m)"}},
       .examples = {{"meshctl traffic", "list the service pairs, busiest first"},
                    {"meshctl traffic api --by instance", "find the failing instance of api"},
                    {"meshctl traffic db --by host", "tell a slow database from a slow network"}},
       .run = show_traffic_history}};
}

}  // namespace mesh::cli
