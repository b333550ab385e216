// Who has called whom in the mesh: as rows, and as a graph.
#include <algorithm>
#include <map>

#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/commands/effects.h"
#include "cli/invocation.h"
#include "cli/output.h"
#include "model/acl/visible_traffic.h"
#include "model/service/udp_ports.h"
#include "model/telemetry/flow.h"
#include "model/telemetry/traffic_history.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kFlowServiceLookupsMax = 256;

Result<Duration> since(const Invocation& run) {
  const std::string text = run.flag("since", "0");
  if (const auto duration = parse_duration(text); duration && *duration >= Duration{}) return *duration;
  return error(Code::Invalid, "--since: '{}' is not a duration such as 90m, 24h or 7d", text);
}

std::string or_dash(std::uint64_t count) { return count == 0 ? "-" : std::to_string(count); }
std::string time_of(WallTime time) { return format_time(floor<seconds>(time)); }

JsonValue flows_json(const std::vector<model::Flow>& flows) {
  JsonList list;
  for (const model::Flow& flow : flows)
    if (auto json = parse_json(to_json(flow)); json.ok()) list.push_back(std::move(*json));
  return JsonValue(std::move(list));
}

Result<model::FlowsResponse> fetch_flows(Invocation& run, std::string_view service, bool* filtered = nullptr) {
  MESH_TRY(time, since(run));
  MESH_TRY(response, run.call(net::HttpMethod::Get, fmt::format("/v1/mesh/flows?service={}&since={}", url_escape(service), format_duration(time))));
  if (response.headers.get("X-Consul-Results-Filtered-By-ACLs")) {
    print_warnings({"ACLs hide some of the recorded flows from this token"});
    if (filtered != nullptr) *filtered = true;
  }
  MESH_TRY(json, parse_json(response.body, {.size_max = response.body.size()}));
  return read_response<model::FlowsResponse>(json);
}

model::RecordNotes notes_for_service(const Invocation& run, const model::FlowsResponse& record) {
  const std::string service = run.flag("service");
  return describe_record(record, {service.empty() ? std::string(model::kAnyService) : service});
}

std::string direct_table(const std::vector<model::DirectFlow>& direct) {
  if (direct.empty()) return {};
  Table table({"SOURCE", "DESTINATION", "FROM", "COUNT", "REFUSED", "OPEN", "CAPTURED", "FIRST", "LAST"});
  for (const model::DirectFlow& flow : direct)
    table.add({flow.source.empty() ? "(unknown)" : flow.source, flow.destination, origin_of(flow), std::to_string(flow.count), or_dash(flow.refused),
               or_dash(flow.open), flow.captured ? "yes" : "-", time_of(flow.first_seen), time_of(flow.last_seen)});
  return "\nDirect connections, which bypass the mesh:\n" + table.text();
}

// The JSON of the calls through the mesh is a list, which has no room for the rest of the record.
Status direct_flows(Invocation& run, const model::FlowsResponse& record) {
  JsonList list;
  for (const model::DirectFlow& flow : record.direct) {
    MESH_TRY(json, parse_json(to_json(flow)));
    list.push_back(std::move(json));
  }
  run.show(JsonValue(std::move(list)), record.direct.empty() ? "No direct connections are recorded.\n" : direct_table(record.direct).substr(1));
  show_record_notes(run, notes_for_service(run, record));
  return {};
}

// A recorded flow has no UDP protocol, because released agents reject unknown values. The service's ports tell.
std::string opaque_protocol_of(Invocation& run, const std::string& service) {
  const auto instances = run.get_json("/v1/catalog/service/" + url_escape(service) + "?stale");
  if (!instances.ok()) return "tcp";
  bool tcp = false;
  bool udp = false;
  for (const JsonValue& instance : instances->items()) {
    tcp |= instance.unsigned_at("ServicePort") != 0;
    for (const auto& [tag, address] : instance.at("ServiceTaggedAddresses").members()) udp |= model::is_udp_tag(tag);
  }
  return !udp ? "tcp" : tcp ? "tcp/udp" : "udp";
}

Status flows(Invocation& run) {
  MESH_TRY(answer, fetch_flows(run, run.flag("service")));
  if (run.has("direct")) return direct_flows(run, answer);
  const auto& seen = answer.flows;
  std::map<std::string, std::string> opaque;  // by destination
  const auto protocol_text = [&](const model::Flow& flow) {
    if (flow.protocol != model::Protocol::Tcp || run.json()) return std::string(enum_text(flow.protocol));
    std::string& text = opaque[flow.destination];
    if (text.empty()) text = opaque.size() <= kFlowServiceLookupsMax ? opaque_protocol_of(run, flow.destination) : "tcp";
    return text;
  };
  Table table({"SOURCE", "DESTINATION", "PROTOCOL", "METHOD", "PATH", "COUNT", "REFUSED", "AUDITED", "GRANTED", "FIRST", "LAST"});
  for (const model::Flow& flow : seen)
    table.add({flow.source, flow.destination, protocol_text(flow), flow.method, flow.path, std::to_string(flow.count), or_dash(flow.refused), or_dash(flow.audited), or_dash(flow.granted),
               time_of(flow.first_seen), time_of(flow.last_seen)});
  std::string text = table.text();
  if (answer.left_out != 0) text += fmt::format("{} more rows; filter with --service NAME\n", answer.left_out);
  run.show(flows_json(seen), text + direct_table(answer.direct));
  show_record_notes(run, notes_for_service(run, answer));
  return {};
}

std::string_view unit_of(const model::Flow& pair) { return pair.protocol == model::Protocol::Tcp ? "connections" : "requests"; }

std::string label_of(const model::Flow& pair) {
  std::string out = fmt::format("{} {}", pair.count, unit_of(pair));
  if (pair.refused != 0) out += fmt::format(", {} REFUSED", pair.refused);
  if (pair.audited != 0) out += fmt::format(", {} audited", pair.audited);
  return out;
}

std::string dot_of(const std::vector<model::Flow>& pairs) {
  const auto quoted = [](std::string_view text) {
    std::string out = "\"";
    for (const char c : printable(text)) out += (c == '"' || c == '\\' ? "\\" : "") + std::string(1, c);
    return out + '"';
  };
  std::string out = "digraph mesh {\n  rankdir=LR;\n";
  for (const model::Flow& pair : pairs) {
    const std::string_view look = pair.refused == pair.count ? ", color=red, style=dashed" : pair.refused != 0 ? ", color=red" : "";
    out += fmt::format("  {} -> {} [label={}{}];\n", quoted(pair.source), quoted(pair.destination), quoted(label_of(pair)), look);
  }
  return out + "}\n";
}

std::string text_of(std::vector<model::Flow> pairs) {
  std::stable_sort(pairs.begin(), pairs.end(), [](const model::Flow& a, const model::Flow& b) { return a.source < b.source; });
  std::string out;
  std::string_view source;
  for (const model::Flow& pair : pairs) {
    if (pair.source != source) out += printable(pair.source) + '\n';
    source = pair.source;
    out += fmt::format("  -> {}: {}\n", printable(pair.destination), label_of(pair));
  }
  return out;
}

Status graph(Invocation& run) {
  MESH_TRY(seen, fetch_flows(run, run.flag("service")));
  const std::vector<model::Flow> pairs = model::pairs_of(seen.flows);
  run.show(flows_json(pairs), run.flag("format") == "dot" ? dot_of(pairs) : text_of(pairs));
  print_warnings(notes_for_service(run, seen).gaps);
  return {};
}

}  // namespace

Flag since_flag() { return {.name = "since", .value = "TIME", .help = "only traffic in this period, such as 90m, 24h or 7d (default: 30d)"}; }

Result<model::FlowsResponse> read_flows(Invocation& run, std::string_view service, bool* hidden) {
  MESH_TRY(seen, fetch_flows(run, service, service.empty() ? hidden : nullptr));
  const auto has_hidden_source = [](const auto& flow) { return flow.source == model::kHiddenEndpoint; };
  if (hidden != nullptr && (std::ranges::any_of(seen.flows, has_hidden_source) || std::ranges::any_of(seen.direct, has_hidden_source))) *hidden = true;
  model::drop_hidden_rows(seen);
  return seen;
}

std::vector<Command> flow_commands() {
  const std::vector<Flag> flags = {since_flag(), {.name = "service", .value = "NAME", .help = "only traffic from or to this service"}};
  std::vector<Flag> list_flags = flags;
  list_flags.push_back({.name = "direct", .help = "only the connections that bypass the mesh; --json omits them otherwise"});
  std::vector<Flag> graph_flags = flags;
  graph_flags.push_back({.name = "format", .value = "FORMAT", .help = "output format: text by default, or dot for Graphviz", .choices = {"text", "dot"}});
  return {{.path = "flows",
           .summary = "List recorded traffic between services across the mesh",
           .details = "Destination hosts record the flows. In paths, {} stands for an ID, {*} for any\n"
                      "segment and * for any suffix. COUNT covers the period from FIRST to LAST.\n"
                      "REFUSED counts policy denials. AUDITED and GRANTED count calls that only an\n"
                      "audit intention or a temporary grant allowed.\n\n"
                      "A second table lists the direct connections to observed and protected services.\n"
                      "CAPTURED means that the unit's new connections go through the mesh.\n\n"
                      "New callers and paths appear within seconds. Counts can lag by a minute. The last\n"
                      "lines give the period that the record covers, and anything that it may lack.",
           .flags = list_flags,
           .examples = {{"meshctl flows --service db --since 7d", "list the clients and upstreams of db in the last week"}},
           .run = flows},
          {.path = "graph",
           .summary = "Show the service dependency graph",
           .flags = graph_flags,
           .examples = {{"meshctl graph", "list each caller with its destinations"}, {"meshctl graph --format dot | dot -Tsvg > mesh.svg", "render the graph with Graphviz"}},
           .run = graph}};
}

}  // namespace mesh::cli
