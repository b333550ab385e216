#include "cli/adopt/proposal.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/ascii.h"
#include "base/text/time_text.h"
#include "base/text/unit_name.h"
#include "base/text/yaml_writer.h"
#include "cli/adopt/port_choice.h"
#include "cli/adopt/port_speech.h"
#include "cli/output.h"
#include "model/names.h"
#include "model/service/shared_unit.h"

namespace mesh::cli {
namespace {

constexpr std::uint16_t kSocketMeshPort = 9000;  // customary for FastCGI and other application servers

// Names are others' words, and root pastes what stands here into a shell.
std::string quoted_word(const std::string& text) {
  const auto is_plain = [](char c) { return is_letter(c) || is_digit(c) || std::string_view("._/-").find(c) != std::string_view::npos; };
  if (!text.empty() && std::all_of(text.begin(), text.end(), is_plain)) return text;
  std::string quoted = "'";
  for (const char c : text) quoted += c == '\'' ? "'\\''" : std::string(1, c);
  return quoted + "'";
}

// ---- ports ----

// "protocol" is a promise to the agent, so it is http only where the program has answered so.
std::string_view protocol_of(const SeenPort& port) { return port.http_status != 0 ? "http" : "tcp"; }

std::string reason_of(const SeenPort& port) {
  if (port.http_status != 0) return fmt::format("it responds to HEAD / with HTTP status {}", port.http_status);
  if (!port.greeting.empty()) return fmt::format("it sends the banner '{}'", port.greeting);
  if (const std::string_view known = protocol_of_port(port.port); !known.empty()) return fmt::format("the standard port for {}", known);
  return "the protocol is unknown; if it speaks HTTP, specify http, http2 or grpc";
}

// registered: the application reports its main port itself, so a random one is not repeated.
std::string text_of_tcp_ports(const std::vector<const SeenPort*>& ports, bool registered) {
  if (ports.empty()) return {};
  const SeenPort& main = *ports.front();
  const bool is_random = registered && main.port >= kRandomPortsBegin;
  if (ports.size() == 1)
    return (is_random ? "" : fmt::format("    port: {}\n", main.port)) + fmt::format("    protocol: {}  # a guess: {}\n", protocol_of(main), reason_of(main));
  std::string out = "    ports:\n";
  for (const SeenPort* port : ports) {
    const std::string name = port == &main ? "main" : fmt::format("port-{}", port->port);
    const std::string number = port == &main && is_random ? "" : fmt::format(" port: {},", port->port);
    out += fmt::format("      - {{name: {},{} protocol: {}}}  # a guess: {}\n", name, number, protocol_of(*port), reason_of(*port));
  }
  return out;
}

std::string text_of_ports(const PortChoice& ports, bool registered) {
  std::string out = text_of_tcp_ports(ports.tcp, registered);
  std::vector<std::string> ranges;
  for (const auto& [first, last] : ports.ranges) ranges.push_back(fmt::format("{}-{}", first, last));
  if (!ranges.empty()) out += fmt::format("    port_ranges: [{}]\n", fmt::join(ranges, ", "));
  if (!ports.negotiation.empty())
    out += fmt::format("    all_listeners: true  # covers the unit's other TCP ports beyond loopback, because {}\n", ports.negotiation);
  std::vector<std::uint16_t> udp;
  for (const SeenPort* port : ports.udp) udp.push_back(port->port);
  if (!udp.empty()) out += fmt::format("    udp_ports: [{}]\n", fmt::join(udp, ", "));
  for (const std::string& omitted : ports.omitted) out += fmt::format("    # Omitted: {}.\n", omitted);
  return out;
}

std::string text_of_omitted_udp_ports(const Sight& sight) {
  std::string out;
  for (const SeenPort& port : sight.udp_ports)
    if (const std::string_view use = unsupported_use_of_udp_port(port.port); !use.empty())
      out += fmt::format("    # Omitted: UDP port {} is customary for {}; the mesh does not carry that.\n", port.port, use);
  if (sight.udp_source_ports.empty()) return out;
  return out + fmt::format("    # Omitted: ephemeral UDP ports, which probably only send: {}. Add any that receive to udp_ports.\n", fmt::join(sight.udp_source_ports, ", "));
}

std::string text_of_check(const PortChoice& ports) {
  const SeenPort& port = *ports.main;
  const std::string at = address_to_dial(port).to_string();
  if (std::ranges::count(ports.udp, &port) != 0)
    return fmt::format("    checks:\n      - {{listener: \"udp://{}\", interval: 10s, timeout: 2s}}  # sends no datagram\n", at);
  const bool well = port.http_status >= 200 && port.http_status < 300;
  const std::string check = well ? fmt::format("http: \"http://{}/\"", at) : fmt::format("listener: \"{}\"", at);
  const std::string_view remark = port.http_status != 0 && !well ? "  # prefer an http check on a path that returns 200"
                                  : well                          ? ""
                                                                  : "  # makes no connection, which servers can count as a failed login";
  return fmt::format("    checks:\n      - {{{}, interval: 10s, timeout: 2s}}{}\n", check, remark);
}

// ---- addresses ----

bool listens_on(const SeenPort& port, std::string_view address) { return std::ranges::count(port.addresses, address) != 0; }

bool has_wildcard(const SeenPort* port) { return listens_on(*port, "0.0.0.0") || listens_on(*port, "::"); }

// The agent itself finds the addresses of a wildcard listener. Those of a bridge or a link can exist on other hosts too.
std::string text_of_other_addresses(const Sight& sight, const SeenPort& main, const std::vector<const SeenPort*>& ports) {
  std::string out;
  std::size_t count = 0;
  for (const std::string& address : main.addresses) {
    const net::IpAddress ip = *net::IpAddress::parse(address);
    if (ip.is_any() || ip.is_loopback() || ip == address_to_dial(main).ip || main.units.size() > 1) continue;
    if (address.starts_with("169.254.") || address.starts_with("fe80:") || std::ranges::count(sight.bridge_addresses, address) != 0) continue;
    if (std::ranges::all_of(ports, [&address](const SeenPort* port) { return listens_on(*port, address) || has_wildcard(port); }))
      out += fmt::format("      address-{}: {{address: \"{}\", port: {}}}\n", ++count, address, main.port);
  }
  return out.empty() ? out : "    tagged_addresses:  # captured calls to these reach its main address; remove any that serves something else\n" + out;
}

// A client dials a negotiated port at the address of its first connection.
bool has_negotiated_ports(const PortChoice& choice) { return !choice.negotiation.empty() || !choice.ranges.empty(); }

std::string text_of_addresses(const Sight& sight, const PortChoice& choice, Dialing dialing) {
  const SeenPort& main = *choice.main;
  std::vector<const SeenPort*> ports = choice.tcp;
  ports.insert(ports.end(), choice.udp.begin(), choice.udp.end());
  std::string out;
  if (sight.registered_as.empty()) {
    if (const net::IpAddress at = address_to_dial(main).ip; at != net::IpAddress::loopback()) out += fmt::format("    address: \"{}\"  # where it listens\n", at.to_string());
    out += text_of_other_addresses(sight, main, ports);
  }
  if (dialing == Dialing::Interchangeable && !has_negotiated_ports(choice))
    out += "    dialed_directly: false  # the instances are interchangeable, so a captured connection reaches any healthy one\n";
  else
    out += "    dialed_directly: true  # a captured connection to this address reaches this instance, and no other\n";
  if (is_on_loopback(main)) return out;
  if (std::ranges::any_of(ports, [](const SeenPort* port) { return port->on_device; }))
    out += "    preserve_client_ip: false  # it needs a socket that is not bound to an interface\n";
  else
    out += "    preserve_client_ip: true  # the application sees each caller's address instead of localhost\n";
  if (std::ranges::none_of(ports, has_wildcard)) out += "    exposure_scope: service  # 'exposure' spares other applications that use the port on other addresses\n";
  return out;
}

// ---- Unix sockets ----

// Null: none. A unit that makes calls may be a mere client with a control socket, so its socket counts only if it is reserved for
// a group, such as a web server's. The agent cannot use such a socket until the administrator allows it.
const SeenSocket* offered_socket(const Sight& sight) {
  if (!ports_by_instance(sight).empty()) return nullptr;
  const auto found = std::ranges::find_if(sight.sockets, [&sight](const SeenSocket& one) { return one.for_group || sight.calls.empty(); });
  return found == sight.sockets.end() ? nullptr : &*found;
}

std::string text_of_omitted_sockets(const Sight& sight) {
  std::string out;
  const SeenSocket* offered = offered_socket(sight);
  for (const SeenSocket& socket : sight.sockets)
    if (&socket != offered)
      out += fmt::format("    # Omitted: the Unix socket {}; unless it is a control socket, a service can name it as socket_path.\n", printable(socket.path));
  return out;
}

std::string text_of_socket(const SeenSocket* socket, const std::string& name) {
  if (socket == nullptr) return "    # The unit has no port to declare, so this service is a client only.\n";
  return fmt::format("    socket_path: {0}\n"
                     "    port: {1}  # any number: it exists only at the mesh address of {2}\n"
                     "    protocol: tcp  # a guess: if it speaks HTTP, specify http, http2 or grpc\n"
                     "    checks:\n      - {{listener: {0}, interval: 10s, timeout: 2s}}\n",
                     yaml_text(socket->path), kSocketMeshPort, printable(name));
}

// ---- warnings ----

std::vector<std::string> warnings_of(const Sight& sight, const std::vector<PortChoice>& instances, const std::string& name, Dialing dialing) {
  std::vector<std::string> all;
  const std::string deny_first = fmt::format("Run \"meshctl intentions deny '*' {}\" first, and allow only trusted callers", quoted_word(name));
  if (std::ranges::any_of(instances, [](const PortChoice& ports) { return is_on_loopback(*ports.main); }))
    all.push_back(fmt::format("{} listens only on loopback, so it may trust every client, and every caller from the mesh will look local. {}; "
                              "or set preserve_client_ip: true, and give the application address rules", sight.unit, deny_first));
  if (const SeenSocket* socket = offered_socket(sight)) {
    all.push_back(fmt::format("every caller from the mesh will reach {} as the local user meshd. {}. If it is a control socket, remove "
                              "socket_path, port and checks", socket->path, deny_first));
    if (!socket->advice.empty()) all.push_back("unless this is already arranged, " + socket->advice);
  }
  for (const PortChoice& ports : instances)
    if (const std::uint16_t main = ports.main->port;
        !ports.tcp.empty() && sight.registered_as.empty() && main >= kRandomPortsBegin && protocol_of_port(main).empty())
      all.push_back(fmt::format("port {} may be ephemeral. If it changes after a restart, the check fails and 'exposure' does not close "
                                "the new port; configure a fixed one, such as Erlang's inet_dist_listen_min", main));
  for (const SeenPort& port : sight.ports)
    if (instances.size() == 1 && !instances.front().negotiation.empty() && !is_on_loopback(port) && !has_wildcard(&port) &&
        port.addresses != instances.front().main->addresses)
      all.push_back(fmt::format("all_listeners also lets allowed callers reach port {}, which listens only on {}. If that restricts its "
                                "clients, use port_ranges instead", port.port, fmt::join(port.addresses, ", ")));
  if (std::ranges::any_of(instances, &PortChoice::serves_ftp))
    all.emplace_back("in active FTP (PORT, EPRT), the server connects to the client, so files and listings bypass the mesh unencrypted. Active "
                     "mode also fails for a client that dials a mesh name, or if this host lacks BPF. Use passive mode, and disable "
                     "active mode in the server (vsftpd: port_enable=NO)");
  if (!sight.udp_unchecked.empty()) all.push_back("UDP ports were not checked, because " + sight.udp_unchecked);
  if (!sight.registered_as.empty())
    all.push_back(fmt::format("a client of the agent's API has registered port {} as {}, so this file only adds settings to that service, and "
                              "gives {} its identity. To define a separate service, choose another name with --name",
                              instances.front().main->port, name, sight.unit));
  if (dialing == Dialing::Interchangeable && std::ranges::any_of(instances, has_negotiated_ports))
    all.push_back(fmt::format("captured connections stay with the instance that they dialed, because {} uses port ranges or negotiated ports", sight.unit));
  if (!sight.other_nodes.empty() && dialing != Dialing::Interchangeable)
    all.push_back(fmt::format("{} already has instances on {}, and calls by name are balanced across all instances. Unless they are "
                              "interchangeable, choose another name with --name", name, fmt::join(sight.other_nodes, ", ")));
  for (std::string& warning : all) warning = printable(warning);
  return all;
}

// ---- who it is, whom it calls ----

std::string text_of_process(const Sight& sight) {
  if (!model::stands_for_itself(sight.unit))
    return fmt::format("    # No 'process:': {} starts unrelated processes, which would all get this service's identity.\n", sight.unit);
  if (!sight.cgroup.empty())
    return fmt::format("    process: {{cgroup: {}}}  # the agent cannot find a unit in another slice before it runs\n", yaml_text("/" + sight.cgroup));
  const std::string below = sight.groups_below == 0 ? "" : fmt::format("  # includes the processes in its {} child cgroups", sight.groups_below);
  const std::string out = fmt::format("    process: {{unit: {}}}{}\n", yaml_text(sight.unit), below);
  if (is_template_unit(sight.unit) || sight.instances.size() < 2) return out;
  return out + fmt::format("    # To make all {} running instances one service, adopt {} instead.\n", sight.instances.size(), template_of_unit(sight.unit));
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
    if (!caller.node.empty()) add({"node/" + caller.node, name, caller.address + " calls it; this admits the whole host, so prefer to adopt the caller"});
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

std::string NeededIntention::command() const { return fmt::format("meshctl intentions allow {} {}", quoted_word(source), quoted_word(destination)); }

bool can_be_interchangeable(const Sight& sight) {
  const std::vector<PortChoice> instances = ports_by_instance(sight);
  return !std::ranges::all_of(instances, has_negotiated_ports);
}

Proposal propose(const Sight& sight, const std::string& name, Dialing dialing) {
  Proposal proposal;
  proposal.intentions = intentions_of(sight, name);
  const std::vector<PortChoice> instances = ports_by_instance(sight);
  proposal.warnings = warnings_of(sight, instances, name, dialing);
  std::string& yaml = proposal.yaml;
  const std::string origin = sight.idle ? fmt::format("was idle when 'meshctl adopt' ran; {} starts it", printable(sight.timer))
                                        : fmt::format("as observed by 'meshctl adopt' for {}", format_duration(sight.watched));
  yaml = fmt::format("# {} {}. To undo: remove this file and reload the agent.\n", sight.unit, origin);
  for (const std::string& warning : proposal.warnings) yaml += fmt::format("# Warning: {}.\n", warning);
  const std::string start = fmt::format("  - name: {}\n", yaml_text(name)) + text_of_process(sight);
  const bool registered = !sight.registered_as.empty();
  const auto text_of_instance = [&sight, registered, dialing](const PortChoice& ports) {
    return text_of_ports(ports, registered) + text_of_addresses(sight, ports, dialing) + (registered ? "" : text_of_check(ports));
  };
  yaml += (registered ? "service_settings:\n" : "services:\n") + start;
  yaml += instances.empty() ? text_of_socket(offered_socket(sight), name) : text_of_instance(instances.front());
  yaml += text_of_omitted_udp_ports(sight) + text_of_omitted_sockets(sight) + text_of_upstreams(sight.calls) + text_of_strangers(sight.calls);
  for (std::size_t i = 1; i < instances.size(); ++i)
    yaml += start + fmt::format("    id: {}\n", yaml_text(fmt::format("{}-port-{}", name, instances[i].main->port))) + text_of_instance(instances[i]);
  yaml += text_of_intentions(proposal.intentions);
  return proposal;
}

}  // namespace mesh::cli
