// Transparent capture and egress policies. The privileged helper does it, and needs root as systemctl does; without an agent, too.
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/program.h"

namespace mesh::cli {
namespace {

const std::vector<Flag>& capture_flags() {
  static const std::vector<Flag> flags = {
      {.name = "bpf-dir", .value = "DIR", .help = "meshd-steer's BPF pin directory (default: /sys/fs/bpf/meshd)"},
      {.name = "run-dir", .value = "DIR", .help = "directory of the agent's sockets (default: /run/meshd)"},
      {.name = "capture-file", .value = "FILE", .help = "capture and egress rules file (default: /etc/meshd/capture)"},
      {.name = "cgroup-dir", .value = "DIR", .help = "cgroup v2 mount point (default: detected)"}};
  return flags;
}

const Argument& target() {
  static const Argument argument{.name = "TARGET", .help = "unit (legacy.service), cgroup (/system.slice/legacy) or user (user:shop)"};
  return argument;
}

std::vector<Flag> with_places(std::vector<Flag> own) {
  own.insert(own.end(), capture_flags().begin(), capture_flags().end());
  return own;
}

// What meshd-steer prints.
Result<std::string> ask_steer(Invocation& run, std::vector<std::string> words) {
  if (run.argument_count() != 0) words.push_back(run.argument(0));
  return run_capture_verb(run, std::move(words));
}

// Tells by meshd-steer's words what was done.
Status change_capture(Invocation& run, std::vector<std::string> words) {
  for (const std::string& network : run.flags("except")) words.insert(words.end(), {"--except", network});
  MESH_TRY(told, ask_steer(run, std::move(words)));
  run.show(JsonValue(true), told);
  return {};
}

Status on(Invocation& run) { return change_capture(run, {"capture", "on"}); }
Status off(Invocation& run) { return change_capture(run, {"capture", "off"}); }
Status egress_mesh(Invocation& run) { return change_capture(run, {"egress", "mesh"}); }
Status egress_count(Invocation& run) { return change_capture(run, {"egress", "count"}); }
Status egress_open(Invocation& run) { return change_capture(run, {"egress", "open"}); }

Status show_capture(Invocation& run, std::string_view noun) {
  std::vector<std::string> words{std::string(noun), "status"};
  if (run.json()) words.emplace_back("--json");
  MESH_TRY(text, ask_steer(run, std::move(words)));
  if (!run.json()) {
    run.print(text);
    return {};
  }
  MESH_TRY(value, parse_json(text).context("while reading the output of meshd-steer"));
  run.print_json(value);
  return {};
}

Status capture_status(Invocation& run) { return show_capture(run, "capture"); }
Status egress_status(Invocation& run) { return show_capture(run, "egress"); }

}  // namespace

std::vector<Flag> with_capture_flags(std::vector<Flag> own) { return with_places(std::move(own)); }

Result<std::string> run_capture_verb(Invocation& run, std::vector<std::string> words) {
  for (const Flag& flag : capture_flags())
    if (run.has(flag.name)) words.insert(words.end(), {fmt::format("--{}", flag.name), run.flag(flag.name)});
  return run_steer(run, words);
}

std::vector<Command> capture_commands() {
  return {{.path = "capture on",
           .summary = "Enable transparent capture for an application",
           .details = "Routes the target's TCP and UDP traffic to registered service addresses through the\n"
                      "mesh, where intentions apply. Use it for applications with hard-coded addresses;\n"
                      "they need no changes and still see the original peer address. It persists across\n"
                      "reboots, but applies only to new connections. The command lists the direct\n"
                      "connections that the target still holds; restart it to move them into the mesh.\n"
                      "Requires root, and BPF or nftables. You can also edit /etc/meshd/capture. See\n"
                      "docs/enforcement.md.",
           .arguments = {target()},
           .flags = with_places({{.name = "except", .value = "NETWORK", .help = "never capture connections to this network, for any target; repeatable", .repeated = true}}),
           .examples = {{"meshctl capture on legacy.service", "route the unit's new connections to services through the mesh"},
                        {"meshctl capture on user:shop --except 10.9.0.0/16", "capture all of a user's processes, except connections to 10.9.0.0/16"}},
           .run = on},
          {.path = "capture off",
           .summary = "Disable transparent capture for an application",
           .details = "Open connections are not affected. Removing the last target also removes the\n"
                      "exceptions and the capture rules in the kernel.",
           .arguments = {target()},
           .flags = with_places({}),
           .examples = {{"meshctl capture off legacy.service", "new connections go directly to their destination"}},
           .run = off},
          {.path = "capture status",
           .summary = "Show capture targets and the connection count",
           .flags = with_places({}),
           .examples = {{"meshctl capture status", "list the captured units, cgroups and users"}},
           .run = capture_status}};
}

std::vector<Command> egress_commands() {
  const Flag except{.name = "except", .value = "NETWORK", .help = "always allow connections to this network; repeatable", .repeated = true};
  return {{.path = "egress mesh",
           .summary = "Block an application's connections outside the mesh",
           .details = "The target may connect only to mesh addresses, registered service addresses,\n"
                      "loopback, this host's DNS servers and the --except networks. Other connections\n"
                      "fail immediately with \"Connection refused\" and appear in the agent log.\n\n"
                      "Replaces the target's previous policy, applies to new connections and persists\n"
                      "across reboots. Requires root and BPF. Connections to registered addresses\n"
                      "bypass mutual TLS and intentions unless the target is also captured. See\n"
                      "docs/enforcement.md.",
           .arguments = {target()},
           .flags = with_places({except}),
           .examples = {{"meshctl egress mesh legacy.service", "block the unit's new connections to anything but services"},
                        {"meshctl egress mesh user:shop --except 203.0.113.0/24", "restrict all of a user's processes, but allow one external network"}},
           .run = egress_mesh},
          {.path = "egress count",
           .summary = "Allow and count connections outside the mesh",
           .details = "Counts connections by destination. Use it to preview what 'egress mesh' would\n"
                      "block, or to exempt an application inside a restricted cgroup.",
           .arguments = {target()},
           .flags = with_places({except}),
           .examples = {{"meshctl egress count legacy.service", "'meshctl egress status' then lists the destinations"}},
           .run = egress_count},
          {.path = "egress open",
           .summary = "Remove an application's egress policy",
           .details = "The BPF programs are unloaded when no egress policy or capture target remains.",
           .arguments = {target()},
           .flags = with_places({}),
           .examples = {{"meshctl egress open legacy.service", "allow new connections to any destination"}},
           .run = egress_open},
          {.path = "egress status",
           .summary = "Show egress policies and the destinations they matched",
           .flags = with_places({}),
           .examples = {{"meshctl egress status", "list each policy with its blocked or counted destinations"}},
           .run = egress_status}};
}

}  // namespace mesh::cli
