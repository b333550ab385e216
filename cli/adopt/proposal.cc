#include "cli/adopt/proposal.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/ascii.h"
#include "base/text/time_text.h"
#include "cli/adopt/port_speech.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/service/shared_unit.h"

namespace mesh::cli {
namespace {

constexpr std::uint16_t kRandomPortsBegin = 32768;  // what Linux gives to programs that ask for any port

// Names are others' words, and root pastes what stands here into a shell.
std::string shell_word(const std::string& text) {
  const auto is_plain = [](char c) { return is_letter(c) || is_digit(c) || std::string_view("._/-").find(c) != std::string_view::npos; };
  if (!text.empty() && std::all_of(text.begin(), text.end(), is_plain)) return text;
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

bool is_on_loopback(const SeenPort& port) {
  return std::all_of(port.addresses.begin(), port.addresses.end(), [](const std::string& text) {
    const auto ip = net::IpAddress::parse(text);
    return ip.ok() && ip->is_loopback();
  });
}

// ---- ports ----

struct Ports {
  std::vector<const SeenPort*> offered{};  // the main one first
  std::string left_out{};                  // comments
};

// Why a port would be offered by mistake; empty: it would not.
std::string doubt_about(const SeenPort& port, const SeenPort& main) {
  if (is_on_loopback(port) && !is_on_loopback(main)) return "is bound to loopback only";
  if (port.port >= kRandomPortsBegin && main.port < kRandomPortsBegin) return "is ephemeral and may change after a restart";
  const net::IpAddress at = address_to_dial(port).ip;
  if (at != address_to_dial(main).ip) return fmt::format("is bound to {} only, and a service has one address", at.to_string());
  return {};
}

Ports ports_of(const Sight& sight) {
  std::vector<const SeenPort*> all;
  for (const SeenPort& port : sight.ports) all.push_back(&port);
  std::stable_sort(all.begin(), all.end(), [](const SeenPort* a, const SeenPort* b) { return is_on_loopback(*a) < is_on_loopback(*b); });
  Ports ports;
  for (const SeenPort* port : all) {
    const std::string doubt = doubt_about(*port, *all.front());
    if (doubt.empty()) ports.offered.push_back(port);
    else ports.left_out += fmt::format("    # Omitted: port {} {}.\n", port->port, doubt);
  }
  return ports;
}

// "protocol" is a promise to the agent, so it is http only where the program has answered so.
std::string_view protocol_of(const SeenPort& port) { return port.http_status != 0 ? "http" : "tcp"; }

std::string reason_of(const SeenPort& port) {
  if (port.http_status != 0) return fmt::format("it responds to HEAD / with HTTP status {}", port.http_status);
  if (!port.greeting.empty()) return fmt::format("it sends the banner '{}'", port.greeting);
  if (const std::string_view known = protocol_of_port(port.port); !known.empty()) return fmt::format("the standard port for {}", known);
  return "it sends no banner; if it speaks HTTP, specify http, http2 or grpc";
}

std::string text_of_ports(const std::vector<const SeenPort*>& ports) {
  const SeenPort& main = *ports.front();
  if (ports.size() == 1) return fmt::format("    port: {}\n    protocol: {}  # a guess: {}\n", main.port, protocol_of(main), reason_of(main));
  std::string out = "    ports:\n";
  for (const SeenPort* port : ports) {
    const std::string name = port == &main ? "main" : fmt::format("port-{}", port->port);
    out += fmt::format("      - {{name: {}, port: {}, protocol: {}}}  # a guess: {}\n", name, port->port, protocol_of(*port), reason_of(*port));
  }
  return out;
}

std::string text_of_check(const SeenPort& port) {
  const std::string at = address_to_dial(port).to_string();
  const bool well = port.http_status >= 200 && port.http_status < 300;
  const std::string check = well ? fmt::format("http: \"http://{}/\"", at) : fmt::format("tcp: \"{}\"", at);
  const std::string_view remark = port.http_status != 0 && !well ? "  # prefer an http check on a path that returns 200" : "";
  return fmt::format("    checks:\n      - {{{}, interval: 10s, timeout: 2s}}{}\n", check, remark);
}

std::string text_of_offer(const Sight& sight) {
  if (sight.ports.empty()) return "    # The unit listens on no TCP port, so this service is a client only.\n";
  const Ports ports = ports_of(sight);
  const SeenPort& main = *ports.offered.front();
  std::string out = text_of_ports(ports.offered) + ports.left_out;
  if (const net::IpAddress at = address_to_dial(main).ip; at != net::IpAddress::loopback()) out += fmt::format("    address: \"{}\"  # where it listens\n", at.to_string());
  return out + text_of_check(main);
}

// ---- who it is, whom it calls ----

std::string text_of_process(const Sight& sight) {
  if (!model::stands_for_itself(sight.unit))
    return fmt::format("    # No 'process:': {} starts unrelated processes, which would all get this service's identity.\n", sight.unit);
  const std::string below = sight.groups_below == 0 ? "" : fmt::format("  # includes the processes in its {} child cgroups", sight.groups_below);
  return fmt::format("    process: {{unit: {}}}{}\n", yaml_text(sight.unit), below);
}

bool is_named_before(const std::vector<SeenCall>& calls, const SeenCall& call) {
  const auto first = std::find_if(calls.begin(), calls.end(), [&](const SeenCall& one) { return one.service == call.service; });
  return &*first != &call;
}

std::string text_of_upstreams(const std::vector<SeenCall>& calls) {
  std::string out;
  for (const SeenCall& call : calls) {
    if (call.service.empty() || is_named_before(calls, call)) continue;
    out += fmt::format("      - {}  # it connects to {}; to use the mesh, connect to {}\n", yaml_text(call.service), call.address, call.mesh_name);
  }
  return out.empty() ? out : "    upstreams:\n" + out;
}

std::string text_of_strangers(const std::vector<SeenCall>& calls) {
  std::string out;
  for (const SeenCall& call : calls) {
    if (!call.service.empty()) continue;
    out += fmt::format("    #   {}{}\n", call.address, call.unit.empty() ? "" : fmt::format(", {} on this host: add it with 'meshctl adopt {}'", call.unit, call.unit));
  }
  return out.empty() ? out : "    # It also connects to these addresses outside the mesh:\n" + out;
}

std::vector<NeededIntention> intentions_of(const Sight& sight, const std::string& name) {
  std::vector<NeededIntention> all;
  const auto add = [&](NeededIntention one) {
    const auto same = [&](const NeededIntention& other) { return other.source == one.source && other.destination == one.destination; };
    if (std::none_of(all.begin(), all.end(), same)) all.push_back(std::move(one));
  };
  for (const SeenCall& call : sight.calls)
    if (!call.service.empty()) add({name, call.service, "it connects to " + call.address});
  for (const SeenCaller& caller : sight.callers)
    if (!caller.node.empty()) add({"node/" + caller.node, name, caller.address + " calls it; if the caller is a service, use the service name instead"});
  return all;
}

std::string text_of_intentions(const std::vector<NeededIntention>& intentions) {
  if (intentions.empty()) return {};
  std::string out = "# If the default action is deny, add these intentions:\n";
  for (const NeededIntention& one : intentions) out += fmt::format("#   {}  # {}\n", one.command(), one.why);
  return out;
}

}  // namespace

std::string service_name_of(std::string_view unit) {
  std::string name;
  unit = unit.substr(0, unit.rfind('.'));
  for (std::size_t i = 0; i < unit.size(); ++i) {
    const bool escaped = unit[i] == '\\' && i + 3 < unit.size();  // as in a\x2db, for what a unit's name may not hold
    if (escaped) i += 3;
    if (!escaped && (is_letter(unit[i]) || is_digit(unit[i]))) name += unit[i];
    else if (!name.empty() && name.back() != '-') name += '-';
  }
  name = name.substr(0, model::kDnsLabelMax);
  while (name.ends_with('-')) name.pop_back();
  return name;
}

std::string NeededIntention::command() const { return fmt::format("meshctl intentions allow {} {}", shell_word(source), shell_word(destination)); }

Proposal propose(const Sight& sight, const std::string& name) {
  Proposal proposal;
  proposal.intentions = intentions_of(sight, name);
  proposal.yaml = fmt::format("# {} as observed by 'meshctl adopt' for {}. To undo: remove this file and reload the agent.\nservices:\n  - name: {}\n", sight.unit,
                              format_duration(sight.watched), yaml_text(name)) +
                  text_of_process(sight) + text_of_offer(sight) + text_of_upstreams(sight.calls) + text_of_strangers(sight.calls) +
                  text_of_intentions(proposal.intentions);
  return proposal;
}

}  // namespace mesh::cli
