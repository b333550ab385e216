// Who calls whom through this host, how it goes, and what the mesh costs them: from the agent's metrics.
#include <algorithm>

#include "base/schema/message_json.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/telemetry/tax.h"
#include "model/telemetry/traffic.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::cli {
namespace {

constexpr Duration kLookMin = milliseconds(100);
constexpr Duration kLookMax = hours(1);
constexpr std::size_t kRowsShown = 30;

std::string rate(double value) { return value == 0 ? "-" : fmt::format("{:.{}f}", value, value < 10 ? 1 : 0); }
std::string percent(double share) { return share == 0 ? "-" : fmt::format("{:.1f}%", 100 * share); }
std::string time_text(double seconds) { return seconds == 0 ? "-" : fmt::format("{:.1f}ms", 1000 * seconds); }

std::string text_of(const model::Traffic& traffic) {
  Table table({"SOURCE", "DESTINATION", "DIRECTION", "CONN/S", "REFUSED", "REQ/S", "FAILED", "MEDIAN", "P99", "SENT/S", "RECEIVED/S"});
  for (std::size_t i = 0; i < std::min(traffic.pairs.size(), kRowsShown); ++i) {
    const model::PairTraffic& row = traffic.pairs[i];
    table.add({row.source, row.destination, row.direction, rate(row.connections), percent(row.refused), rate(row.requests), percent(row.failed),
               time_text(row.median), time_text(row.p99), rate(row.sent), rate(row.received)});
  }
  std::string out = table.text();
  if (traffic.pairs.size() > kRowsShown) out += fmt::format("the busiest {} of {}; --json has all\n", kRowsShown, traffic.pairs.size());
  return out;
}

std::string both(double median, double p99) { return median == 0 && p99 == 0 ? "-" : fmt::format("{:.3g} / {:.3g} ms", 1000 * median, 1000 * p99); }

std::string text_of(const model::Tax& tax) {
  Table table({"SOURCE", "DESTINATION", "DIRECTION", "REQUESTS", "MESH P50 / P99", "APPLICATION", "NETWORK", "CPU PER 1000 REQUESTS"});
  for (std::size_t i = 0; i < std::min(tax.pairs.size(), kRowsShown); ++i) {
    const model::PairTax& row = tax.pairs[i];
    table.add({row.source, row.destination, row.direction, fmt::format("{:.0f}", row.requests), both(row.mesh_median, row.mesh_p99),
               both(row.application_median, row.application_p99), both(row.network_median, row.network_p99),
               row.cpu_per_thousand == 0 ? "-" : fmt::format("{:.0f} ms", 1000 * row.cpu_per_thousand)});
  }
  std::string out = table.text();
  if (tax.pairs.size() > kRowsShown) out += fmt::format("the most expensive {} of {}; --json has all\n", kRowsShown, tax.pairs.size());
  out += fmt::format("this host: {:.2f} s of CPU, {:.0f} open connections", tax.cpu, tax.connections);
  if (tax.memory_per_connection != 0) out += fmt::format(" of {:.1f} KiB each", tax.memory_per_connection / 1024);
  return out + '\n';
}

Result<Bytes> read_metrics(Client& client) {
  Bytes text;
  MESH_TRY_STATUS(client.fetch("/metrics", [&text](ByteView part) -> Status {
    text.append(part);
    return {};
  }));
  return text;
}

struct TwoReadings {
  Bytes before{};
  Bytes after{};
  Duration apart{};
};

Result<TwoReadings> read_twice(Invocation& run, std::string_view usual) {
  const auto look = parse_duration(run.flag("for", usual));
  if (!look || *look < kLookMin || *look > kLookMax)
    return error(Code::Invalid, "--for: '{}' is not a duration such as 2s or 5m, from {} to {}", run.flag("for"), format_duration(kLookMin), format_duration(kLookMax));
  MESH_TRY(client, run.client());
  MESH_TRY(before, read_metrics(*client));
  const MonoTime read_at = mono_now();
  client->pause(*look);
  MESH_TRY(after, read_metrics(*client));
  return TwoReadings{std::move(before), std::move(after), mono_now() - read_at};
}

template <Message M>
Status show_traffic(Invocation& run, const M& message) {
  MESH_TRY(json, parse_json(to_json(message)));
  run.show(json, text_of(message));
  return {};
}

template <Message M>
Status show_remote_sample(Invocation& run, std::string path) {
  MESH_TRY(client, run.client(seconds(30)));
  MESH_TRY(node, remote_node_query(run, *client));
  if (run.has("for")) path += "&for=" + url_escape(run.flag("for"));
  MESH_TRY(json, client->get_json(path + node));
  MESH_TRY(sample, read_response<M>(json));
  return show_traffic(run, sample);
}

Status show_mesh_traffic(Invocation& run) {
  if (run.has("node")) return error(Code::Invalid, "--all and --node are mutually exclusive; specify only one");
  MESH_TRY(json, run.get_json("/v1/mesh/traffic/history?since=" + url_escape(run.flag("for", "1m"))));
  MESH_TRY(history, read_response<model::TrafficHistory>(json));
  model::Traffic traffic;
  for (const model::TrafficRates& row : history.pairs)
    traffic.pairs.push_back({"outbound", row.source, row.destination, row.connections, row.refused, row.requests,
                             row.failed, row.median, row.p99, row.sent, row.received});
  if (traffic.pairs.empty() && !run.json())
    print_warnings({"no traffic to show; hosts report traffic only with http_config.remote_diagnostics, which is "
                    "off by default on hosts upgraded from 0.1.0"});
  return show_traffic(run, traffic);
}

Status top(Invocation& run) {
  if (run.has("all")) return show_mesh_traffic(run);
  if (run.has("node")) return show_remote_sample<model::Traffic>(run, "/v1/mesh/traffic?");
  MESH_TRY(read, read_twice(run, "2s"));
  return show_traffic(run, model::traffic_between(read.before, read.after, read.apart));
}

Status show_tax(Invocation& run) {
  const std::string service = run.flag("service");
  if (run.has("node")) return show_remote_sample<model::Tax>(run, "/v1/mesh/tax?service=" + url_escape(service));
  if (run.has("for")) {
    MESH_TRY(read, read_twice(run, ""));
    return show_traffic(run, model::tax_between(read.before, read.after, service));
  }
  MESH_TRY(client, run.client());
  MESH_TRY(now, read_metrics(*client));
  return show_traffic(run, model::tax_between({}, now, service));
}

}  // namespace

std::vector<Command> top_commands() {
  return {{.path = "top",
           .summary = "Show request rates, errors and latency on this host",
           .details = "Samples the agent's metrics twice and prints one line per source and destination, busiest first.\n"
                      "REFUSED is the share that was denied, rate limited or could not connect. FAILED is the share of\n"
                      "HTTP requests with no response or a server error. Outbound traffic comes from this host's\n"
                      "applications, and inbound traffic from other hosts.",
           .flags = {{.name = "for", .value = "TIME", .help = "sampling interval (default: 2s), or past period with --all (default: 1m)"},
                     {.name = "all", .help = "show the recorded traffic of all hosts with http_config.remote_diagnostics"},
                     remote_node_flag()},
           .examples = {{"meshctl top", "sample two seconds"}, {"watch meshctl top", "refresh continuously"}},
           .run = top},
          {.path = "tax",
           .summary = "Show the latency and CPU overhead of the mesh on this host",
           .details = "Splits the median and p99 latency of HTTP requests that succeeded without a retry into time in the\n"
                      "two agents, the application and the network. For inbound traffic, run it on the calling host.\n"
                      "This proxy's CPU time is divided by each pair's share of requests, connections and bytes.",
           .flags = {{.name = "service", .value = "NAME", .help = "only traffic from or to this service"},
                     {.name = "for", .value = "TIME", .help = "sampling interval (default: since the agent started)"},
                     remote_node_flag()},
           .examples = {{"meshctl tax --service api", "what the mesh adds to api's requests"}},
           .run = show_tax}};
}

}  // namespace mesh::cli
