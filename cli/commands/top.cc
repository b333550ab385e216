// Who calls whom through this host, how it goes, and what the mesh costs them: from the agent's metrics.
#include <algorithm>

#include "base/schema/message_json.h"
#include "base/clock.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/hints.h"
#include "cli/invocation.h"
#include "cli/live_screen.h"
#include "cli/output.h"
#include "cli/problems/measurement_text.h"
#include "model/releases.h"
#include "model/telemetry/tax.h"
#include "model/telemetry/traffic.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::cli {
namespace {

constexpr Duration kLookMin = milliseconds(100);
constexpr Duration kLookMax = hours(1);
constexpr std::size_t kRowsShown = 30;
constexpr Duration kTopRefreshPause = seconds(2);

std::string rate(double value) { return value == 0 ? "-" : fmt::format("{:.{}f}", value, value < 10 ? 1 : 0); }
std::string percent(double share) { return share == 0 ? "-" : fmt::format("{:.1f}%", 100 * share); }
std::string time_text(double seconds) { return seconds == 0 ? "-" : fmt::format("{:.1f}ms", 1000 * seconds); }
std::string waiting_text(double seconds) { return seconds == 0 ? "-" : fmt::format("{:.0f}s", seconds); }

// Released agents do not count calls, so their error share is unknown, not zero.
std::string error_share_text(const model::PairTraffic& row) {
  if (row.calls == 0 && (row.requests > 0 || row.refused > 0)) return "unknown";
  return row.errors > 0 && row.errors < 0.001 ? "<0.1%" : percent(row.errors);
}

std::string terminal_traffic_text(std::vector<model::PairTraffic> pairs) {
  const auto errors_per_second = [](const model::PairTraffic& row) { return row.calls * row.errors; };
  std::ranges::stable_sort(pairs, std::greater<>(), errors_per_second);
  Table table({"SOURCE", "DESTINATION", "DIRECTION", "CALLS/S", "ERRORS", "REFUSED", "FAILED", "MEDIAN", "P99", "MEAN", "TURNS/S", "ERROR-REPLIES",
               "CONN/S", "REQ/S", "SENT/S", "RECEIVED/S", "WAITING"});
  std::vector<std::string> hideable{"RECEIVED/S", "SENT/S", "REQ/S", "CONN/S", "FAILED", "REFUSED", "MEDIAN", "TURNS/S", "DIRECTION"};
  const bool has_replies = std::ranges::any_of(pairs, [](const model::PairTraffic& row) { return row.error_replies.has_value(); });
  hideable.insert(has_replies ? hideable.end() : hideable.begin(), "ERROR-REPLIES");
  if (std::ranges::none_of(pairs, [](const model::PairTraffic& row) { return row.waiting > 0; })) hideable.insert(hideable.begin(), "WAITING");
  table.allow_hiding(std::move(hideable));
  for (const model::PairTraffic& row : std::span(pairs).first(std::min(pairs.size(), kRowsShown))) {
    const Tone tone = row.errors > 0 ? Tone::Bad : Tone::Plain;
    table.add({row.source, row.destination, row.direction, rate(row.calls), error_share_text(row), percent(row.refused), percent(row.failed),
               time_text(row.median), time_text(row.p99), measured_time_cell(row.mean), rate(row.turns), measured_share_cell(row.error_replies),
               rate(row.connections), rate(row.requests), rate(row.sent), rate(row.received), waiting_text(row.waiting)},
              {Tone::Plain, Tone::Plain, Tone::Plain, Tone::Plain, tone});
  }
  if (pairs.size() <= kRowsShown) return table.text();
  return table.text() + layout_note(fmt::format("Showing {} of {} pairs; --json has all.", kRowsShown, pairs.size()), Tone::Dim, terminal());
}

std::string text_of(const model::Traffic& traffic) {
  if (terminal().interactive) return terminal_traffic_text(traffic.pairs);
  Table table({"SOURCE", "DESTINATION", "DIRECTION", "CONN/S", "REFUSED", "REQ/S", "FAILED", "MEDIAN", "P99", "SENT/S", "RECEIVED/S", "MEAN", "TURNS/S",
               "ERROR-REPLIES", "WAITING"});
  for (std::size_t i = 0; i < std::min(traffic.pairs.size(), kRowsShown); ++i) {
    const model::PairTraffic& row = traffic.pairs[i];
    // This table has no ERRORS column, and a failed call need not be a connection or a request.
    const double failed = row.refused == 0 ? std::max(row.failed, row.errors) : row.failed;
    table.add({row.source, row.destination, row.direction, rate(row.connections), percent(row.refused), rate(row.requests), percent(failed),
               time_text(row.median), time_text(row.p99), rate(row.sent), rate(row.received), measured_time_cell(row.mean), rate(row.turns),
               measured_share_cell(row.error_replies), waiting_text(row.waiting)});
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
  out += fmt::format("this host: {:.2f} s of CPU, {:.0f} open connection{}", tax.cpu, tax.connections,
                     tax.connections == 1 && terminal().interactive ? "" : "s");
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

// Released agents do not report waiting calls.
Status show_host_traffic(Invocation& run, model::Traffic traffic, const std::string& node = {}) {
  const auto json = run.get_json("/v1/mesh/connections?waiting" + node);
  const auto open = json.ok() ? read_response<model::LiveConnections>(*json) : json.error();
  if (open.ok()) model::add_waiting_calls(traffic, *open);
  return show_traffic(run, traffic);
}

template <Message M>
Status show_remote_sample(Invocation& run, std::string path) {
  MESH_TRY(client, run.client(seconds(30)));
  MESH_TRY(node, remote_node_query(run, *client));
  if (run.has("for")) path += "&for=" + url_escape(run.flag("for"));
  MESH_TRY(json, client->get_json(path + node));
  MESH_TRY(sample, read_response<M>(json));
  if constexpr (std::same_as<M, model::Traffic>) return show_host_traffic(run, std::move(sample), node);
  else return show_traffic(run, sample);
}

Status show_mesh_traffic(Invocation& run) {
  if (run.has("node")) return error(Code::Invalid, "--all and --node are mutually exclusive; specify only one");
  MESH_TRY(json, run.get_json("/v1/mesh/traffic/history?since=" + url_escape(run.flag("for", "1m"))));
  MESH_TRY(history, read_response<model::TrafficHistory>(json));
  model::Traffic traffic;
  for (const model::TrafficRates& row : history.pairs)
    traffic.pairs.push_back({"outbound", row.source, row.destination, row.connections, row.refused, row.requests,
                             row.failed, row.median, row.p99, row.sent, row.received, row.calls, row.errors, row.mean, row.turns, row.error_replies});
  if (traffic.pairs.empty() && !run.json() && terminal().interactive) {
    MESH_TRY(client, run.client());
    const char* cause = has_unreported_hosts(*client) ? " Hosts report it only with http_config.remote_diagnostics." : "";
    run.print(layout_note(fmt::format("No traffic was reported in this period.{}", cause), Tone::Warning, terminal()));
  } else if (traffic.pairs.empty() && !run.json()) {
    print_warnings({fmt::format("no traffic to show; hosts report traffic only with http_config.remote_diagnostics, which is "
                                "off by default on hosts upgraded from {}", model::last_release_without(model::kTrafficReportsLevel))});
  }
  MESH_TRY_STATUS(show_traffic(run, traffic));
  warn_of_problems(run, "");
  return {};
}

Status sample_traffic(Invocation& run) {
  if (run.has("all")) return show_mesh_traffic(run);
  if (run.has("node")) return show_remote_sample<model::Traffic>(run, "/v1/mesh/traffic?");
  MESH_TRY(read, read_twice(run, "2s"));
  return show_host_traffic(run, model::traffic_between(read.before, read.after, read.apart));
}

// Returns only on an error. If the agent is away for a while, its error replaces the table.
Status show_live_traffic(Invocation& run) {
  MESH_TRY_STATUS(sample_traffic(run));  // a usage error appears on the normal screen
  MESH_TRY(client, run.client());
  const std::string scope = run.has("all") ? "all hosts" : run.flag("node", "this host");
  LiveScreen screen;
  for (Status sampled;;) {
    const std::string title = fmt::format("Traffic of {} at {}. Press Ctrl-C to quit.", scope, format_time(floor<seconds>(wall_now())));
    const std::string body = sampled.ok() ? run.take_out() : layout_note("Retrying: " + sampled.error().message, Tone::Bad, terminal());
    MESH_TRY_STATUS(screen.draw(layout_note(title, Tone::Dim, terminal()) + '\n' + body));
    if (!sampled.ok() || run.has("all")) client->pause(kTopRefreshPause);  // otherwise sampling takes the time
    sampled = sample_traffic(run);
    if (sampled.ok() || !client->answered()) continue;
    if (sampled.error().code != Code::Unavailable && sampled.error().code != Code::Timeout) return sampled;
  }
}

Status top(Invocation& run) {
  return terminal().escapes && !run.json() && !run.has("once") ? show_live_traffic(run) : sample_traffic(run);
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
                      "HTTP requests with no response or a server error. In piped output it includes other failed calls,\n"
                      "such as a second with dropped datagrams. Outbound traffic comes from this host's\n"
                      "applications, and inbound traffic from other hosts.\n\n"
                      "MEAN is the response time of a request or a TCP turn, such as a database query. ERROR-REPLIES is\n"
                      "the share of Redis or PostgreSQL replies that report an error. n/a means not measured.\n"
                      "WAITING is how long this host's oldest open call has had no response, from 1s on.\n"
                      "People appear together as person/*; --all names them.\n\n"
                      "On a terminal, the table refreshes until Ctrl-C and lists the pairs with the most errors first.\n"
                      "It adds CALLS/S and ERRORS, the share of calls that failed or that the mesh rejected.",
           .flags = {{.name = "for", .value = "TIME", .help = "sampling interval (default: 2s), or past period with --all (default: 1m)"},
                     {.name = "once", .help = "print one sample and exit, even on a terminal"},
                     {.name = "all", .help = "show the recorded traffic of all hosts with http_config.remote_diagnostics"},
                     remote_node_flag()},
           .examples = {{"meshctl top", "refresh every two seconds"}, {"meshctl top --once --for 10s", "print one sample of ten seconds"}},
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
