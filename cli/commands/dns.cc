// The host's resolver and the mesh: wires it to the agent, says how it stands, takes it back.
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>

#include "cli/commands/commands.h"
#include "cli/config_files.h"
#include "cli/invocation.h"
#include "cli/program.h"
#include "cli/resolver/resolver_files.h"
#include "cli/resolver/resolver_look.h"
#include "cli/resolver/resolver_plan.h"
#include "cli/self.h"
#include "model/config/config.h"
#include "model/names.h"
#include "net/address.h"
#include "net/mesh_range.h"
#include "net/host/resolv_conf.h"

namespace mesh::cli {
namespace {

// A name that every agent has, and the address that it leads to.
struct OwnName {
  std::string name;
  std::string address;
  std::string domain;
  std::string alt_domains;
};

bool fits_in_dns(std::string_view name) {
  constexpr std::size_t kLabelBytesMax = 63;
  std::size_t label = 0;
  for (const char c : name) {
    label = c == '.' ? 0 : label + 1;
    if (label > kLabelBytesMax) return false;
  }
  return name.size() <= model::kDnsNameMax;
}

// A node whose name is too long for DNS has only its `addr` name.
Result<std::string> dns_name_of(const Self& self) {
  std::string name = fmt::format("{}.node.{}", self.node, self.domain);
  if (fits_in_dns(name)) return name;
  MESH_TRY(ip, net::IpAddress::parse(self.address));
  return fmt::format("{:02x}.addr.{}", fmt::join(ip.bytes().begin(), ip.bytes().begin() + (ip.is_v4() ? 4 : 16), ""), self.domain);
}

Result<OwnName> own_name(Invocation& run) {
  MESH_TRY(client, run.client());
  MESH_TRY(self, read_self(*client));
  MESH_TRY(name, dns_name_of(self));
  return OwnName{std::move(name), self.address, self.domain, self.alt_domains};
}

// Where the agent answers: port 53 if it is steered there, which all resolvers can ask, else the port of its configuration.
Result<std::string> find_server(const Invocation& run, Ruler ruler, const std::string& domain) {
  const std::string steered = net::kMeshDnsAddress.to_string();
  if (answers({net::kMeshDnsAddress, net::kDnsPort}, domain)) return steered;
  if (ruler != Ruler::Resolved)
    return error(Code::Precondition, "the agent does not respond at {}, and {} supports only port 53; run 'meshctl doctor' to diagnose steering", steered, ruler_name(ruler));
  MESH_TRY(config, load_config(config_sources(run)));
  MESH_TRY(client, net::IpAddress::parse(config.dns_address()));
  const net::Address own{client.is_any() ? net::IpAddress::loopback() : client, static_cast<std::uint16_t>(std::max(config.ports.dns, 0))};
  if (answers(own, domain)) return own.to_string();
  return error(Code::Precondition, "the agent's DNS server does not respond at {} or {}; run 'meshctl doctor'", steered, own.to_string());
}

// A removed script cannot run, and dhcpcd reads resolv.conf.head without resolvconf.
bool has_command(const Place& place) {
  if (place.command.empty()) return false;
  return place.extent == Extent::File || place.extent == Extent::Folder || access(place.command.front().c_str(), F_OK) == 0;
}

std::string text_of_plan(const std::vector<Change>& changes) {
  std::string out;
  for (const Change& change : changes) {
    std::string lines = "  + " + own_file_text(*change.place, change.lines);
    lines.pop_back();
    for (std::size_t at = lines.find('\n'); at != lines.npos; at = lines.find('\n', at + 1)) lines.insert(at + 1, "  + ");
    out += fmt::format("{}{}\n{}\n", change.place->path, change.place->extent == Extent::Lines ? "" : " (new)", lines);
    if (change.place->extent == Extent::Script || has_command(*change.place)) out += fmt::format("  then: {}\n", fmt::join(change.place->command, " "));
  }
  return out;
}

Status check_root() {
  if (geteuid() == 0) return {};
  return error(Code::Denied, "cannot change the host's resolver: run this as root");
}

Status take_effect(const Place& place) {
  if (!has_command(place)) return {};
  MESH_TRY(done, run_program(place.command.front(), {place.command.begin() + 1, place.command.end()}));
  if (done.exit_status != 0) return error(Code::Internal, "{} failed: {}", fmt::join(place.command, " "), done.err);
  return {};
}

// All places that are ours, but those of `wanted`.
Result<std::vector<std::string>> restore_but(const std::vector<Change>& wanted) {
  std::vector<std::string> restored;
  for (std::size_t i = places().size(); i-- > 0;) {
    const Place& place = places()[i];
    const auto is_here = [&](const Change& change) { return change.place == &place; };
    if (!is_ours(place) || std::any_of(wanted.begin(), wanted.end(), is_here)) continue;
    MESH_TRY(how, restore(place));
    if (how == Restored::OursOnly) std::fprintf(stderr, "%s was modified after 'dns enable', so only the mesh's lines were removed\n", place.path.c_str());
    if (const Status told = take_effect(place); !told.ok()) std::fprintf(stderr, "%s\n", told.error().message.c_str());  // who ruled may be gone
    restored.push_back(place.path);
  }
  return restored;
}

Status wire_all(const std::vector<Change>& changes, const OwnName& own) {
  for (const Change& change : changes) {
    MESH_TRY_STATUS(wire(*change.place, change.lines));
    MESH_TRY_STATUS(take_effect(*change.place));
  }
  const std::string address = resolve(own.name, own.address);
  if (address == own.address) return {};
  return error(Code::Internal, "{} {} after the change (run 'meshctl doctor')", own.name, address.empty() ? "does not resolve" : "resolves to " + address);
}

void show_resolver(Invocation& run, const std::vector<std::string>& changed, const std::string& text) {
  run.show(JsonValue(JsonMembers{{"Changed", json_list(changed)}}), text + "\n");
}

Status enable(Invocation& run) {
  MESH_TRY_STATUS(check_root());
  MESH_TRY(own, own_name(run));
  const ResolverFacts facts = look_at_resolver();
  MESH_TRY(ruler, ruler_of(facts));
  MESH_TRY(server, find_server(run, ruler, own.domain));
  const std::vector<Change> changes = plan(ruler, facts, server, own.domain + " " + own.alt_domains);
  const auto is_done = [](const Change& change) { return is_wired(*change.place, change.lines); };
  if (std::all_of(changes.begin(), changes.end(), is_done) && resolve(own.name, own.address) == own.address) {
    show_resolver(run, {}, fmt::format("nothing to do: {} already resolves to {}", own.name, own.address));
    return {};
  }
  MESH_TRY_STATUS(confirm(run, text_of_plan(changes) + "Continue?"));
  MESH_TRY_STATUS(restore_but(changes));  // of a time when another ruled
  if (const Status done = wire_all(changes, own); !done.ok()) {
    MESH_TRY_STATUS(restore_but({}));
    return error(done.error().code, "{}; the resolver configuration was restored", done.error().message);
  }
  std::vector<std::string> paths;
  for (const Change& change : changes) paths.push_back(change.place->path);
  show_resolver(run, paths, fmt::format("mesh names now resolve on this host: {} is {}", own.name, own.address));
  return {};
}

std::vector<std::string> our_paths() {
  std::vector<std::string> paths;
  for (const Place& place : places())
    if (is_ours(place)) paths.push_back(place.path);
  return paths;
}

Status disable(Invocation& run) {
  const std::vector<std::string> paths = our_paths();
  if (paths.empty()) {
    show_resolver(run, {}, "nothing to do: 'meshctl dns enable' is not in effect");
    return {};
  }
  MESH_TRY_STATUS(check_root());
  MESH_TRY_STATUS(confirm(run, fmt::format("The mesh DNS settings will be removed from {}. Continue?", fmt::join(paths, ", "))));
  MESH_TRY(changed, restore_resolver());
  show_resolver(run, changed, fmt::format("removed the mesh DNS settings from {}", fmt::join(changed, ", ")));
  return {};
}

// How it stands with the agent's own name: in words, and what to do.
struct Verdict {
  std::string text;
  std::string fix{};
  Exit exit = Exit::Error;
};

Verdict judge(const Result<OwnName>& own, const std::string& address, const Result<Ruler>& ruler) {
  if (!own.ok()) return {own.error().message, "run 'meshctl doctor' to see how to start the agent", exit_of(own.error().code)};
  if (address == own->address) return {fmt::format("{} resolves to {} through this host's agent", own->name, address), {}, Exit::Ok};
  return {address.empty() ? fmt::format("{} does not resolve", own->name) : fmt::format("{} resolves to {} instead of {}", own->name, address, own->address),
          ruler.ok() ? "'meshctl dns enable' makes this host's resolver query the agent" : ruler.error().message};
}

// Earlier releases installed none for NetworkManager and dhcpcd.
bool lacks_hook(Ruler ruler, const ResolverFacts& facts) {
  const auto is_missing = [](const Change& change) { return file_text(change.place->path).empty(); };
  return std::ranges::any_of(plan(ruler, facts, {}, {}), is_missing);
}

Status dns_status(Invocation& run) {
  const ResolverFacts facts = look_at_resolver();
  const auto ruler = ruler_of(facts);
  const std::string ruled_by(ruler_name(ruler.ok() ? *ruler : Ruler::Resolved));
  const std::vector<std::string> servers = net::nameservers_of(facts.text), ours = our_paths();
  const auto own = own_name(run);
  const std::string address = own.ok() ? resolve(own->name, own->address) : std::string();
  Verdict verdict = judge(own, address, ruler);
  if (verdict.fix.empty() && ruler.ok() && !ours.empty() && lacks_hook(*ruler, facts))
    verdict.fix = "run 'meshctl dns enable' again, so that /etc/resolv.conf follows changes of the name servers";
  run.set_exit(verdict.exit);
  if (run.json()) {
    run.print_json(JsonValue(JsonMembers{{"RuledBy", JsonValue(ruled_by)}, {"Servers", json_list(servers)}, {"Enabled", JsonValue(!ours.empty())}, {"Changed", json_list(ours)},
                                         {"Resolves", JsonValue(verdict.exit == Exit::Ok)}, {"Name", JsonValue(own.ok() ? own->name : std::string())},
                                         {"Address", JsonValue(address)}, {"Fix", JsonValue(verdict.fix)}}));
    return {};
  }
  run.print(fmt::format("managed by {}\nservers    {}\nenabled    {}\nnames      {}\n", ruled_by, fmt::join(servers, ", "),
                        ours.empty() ? "no" : fmt::format("in {}", fmt::join(ours, ", ")), verdict.text));
  if (!verdict.fix.empty()) run.print(fmt::format("fix        {}\n", verdict.fix));
  return {};
}

}  // namespace

Result<std::vector<std::string>> restore_resolver() { return restore_but({}); }

std::vector<Command> dns_commands() {
  return {{.path = "dns enable",
           .summary = "Configure this host's resolver for mesh names",
           .details = "Supports systemd-resolved, resolvconf, openresolv, NetworkManager and a plain\n"
                      "/etc/resolv.conf. The existing DNS servers still resolve all other names. Shows\n"
                      "the changes and prompts before writing them, and rolls them back if mesh names\n"
                      "do not resolve afterwards. See docs/dns.md.",
           .flags = {{.name = "yes", .help = "do not prompt for confirmation"},
                     {.name = "config", .value = "FILE", .help = "configuration file with the DNS port (default: /etc/meshd/meshd.yaml)"},
                     {.name = "conf-dir", .value = "DIR", .help = "configuration directory (default: /etc/meshd/conf.d)"}},
           .examples = {{"meshctl dns enable", "as root; then 'curl http://web.mesh/' works on this host"}},
           .run = enable},
          {.path = "dns status",
           .summary = "Check whether mesh names resolve on this host",
           .details = "Exit status: 0 if they resolve, 1 if not, 5 if the agent is unreachable.",
           .examples = {{"meshctl dns status", "show the resolver setup, and a fix if names do not resolve"}},
           .run = dns_status},
          {.path = "dns disable",
           .summary = "Restore the resolver configuration from before 'dns enable'",
           .details = "Restores the original files, including owner, mode and symbolic links. If a file\n"
                      "has been modified since, only the mesh's lines are removed.",
           .flags = {{.name = "yes", .help = "do not prompt for confirmation"}},
           .examples = {{"meshctl dns disable --yes", "restore without prompting; works while the agent is stopped"}},
           .run = disable}};
}

}  // namespace mesh::cli
