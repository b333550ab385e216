// Transparent capture and egress policies. The privileged helper does it, and needs root as systemctl does; without an agent, too.
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/program.h"

namespace mesh::cli {
namespace {

const std::vector<Flag>& capture_flags() {
  static const std::vector<Flag> flags = {
      {.name = "bpf-dir", .value = "DIR", .help = "this and the following as meshd-steer has them (default: /sys/fs/bpf/meshd)"},
      {.name = "run-dir", .value = "DIR", .help = "where the agent's sockets are (default: /run/meshd)"},
      {.name = "capture-file", .value = "FILE", .help = "list of what is captured (default: /etc/meshd/capture)"},
      {.name = "cgroup-dir", .value = "DIR", .help = "root of the control groups, version 2 (default: where it is mounted)"}};
  return flags;
}

const Argument& target() {
  static const Argument argument{.name = "TARGET", .help = "a unit (legacy.service), a control group (/system.slice/legacy) or a user (user:shop)"};
  return argument;
}

std::vector<Flag> with_places(std::vector<Flag> own) {
  own.insert(own.end(), capture_flags().begin(), capture_flags().end());
  return own;
}

// What meshd-steer prints. Its exit status tells usage from all else, its words the rest.
Result<std::string> ask_steer(const Invocation& run, std::vector<std::string> words) {
  MESH_TRY(steer, find_steer());
  if (run.argument_count() != 0) words.push_back(run.argument(0));
  for (const Flag& flag : capture_flags())
    if (run.has(flag.name)) words.insert(words.end(), {fmt::format("--{}", flag.name), run.flag(flag.name)});
  MESH_TRY(output, run_program(steer, words));
  if (output.exit_status == 0) return std::move(output.out);
  std::string_view complaint = output.err;
  constexpr std::string_view kPrefix = "meshd-steer: ";
  if (const auto at = complaint.rfind(kPrefix); at != std::string_view::npos) complaint.remove_prefix(at + kPrefix.size());
  return error(output.exit_status == 2 ? Code::Invalid : Code::Internal, "{}", complaint);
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
  MESH_TRY(value, parse_json(text).context("while reading what meshd-steer says"));
  run.print_json(value);
  return {};
}

Status capture_status(Invocation& run) { return show_capture(run, "capture"); }
Status egress_status(Invocation& run) { return show_capture(run, "egress"); }

}  // namespace

std::vector<Command> capture_commands() {
  return {{.path = "capture on",
           .summary = "Lead a program's TCP connections to registered addresses through the mesh",
           .details = "For programs that have the addresses of services written down: they stay as they are, and still see the address that\n"
                      "they dialled. Holds for connections made from now on, over restarts of everything. Needs root, and BPF or nftables.\n"
                      "Intentions hold as for every call of the program. The list is /etc/meshd/capture, which may be edited, too.",
           .arguments = {target()},
           .flags = with_places({{.name = "except", .value = "NETWORK", .help = "addresses that no captured program of this host is led from", .repeated = true}}),
           .examples = {{"meshctl capture on legacy.service", "its next connection to a registered address goes through the mesh"},
                        {"meshctl capture on user:shop --except 10.9.0.0/16", "all programs of a user, but not to 10.9.x.x"}},
           .run = on},
          {.path = "capture off",
           .summary = "Let it connect directly again",
           .details = "Open connections stay as they are. With the last capture everything of it goes from the kernel, exceptions too.",
           .arguments = {target()},
           .flags = with_places({}),
           .examples = {{"meshctl capture off legacy.service", "its next connection goes where it dials"}},
           .run = off},
          {.path = "capture status",
           .summary = "Show what is captured on this host, and how many connections were",
           .flags = with_places({}),
           .examples = {{"meshctl capture status", "a line for each unit, control group and user"}},
           .run = capture_status}};
}

std::vector<Command> egress_commands() {
  const Flag except{.name = "except", .value = "NETWORK", .help = "where its programs may connect all the same", .repeated = true};
  return {{.path = "egress mesh",
           .summary = "Refuse a program's connections that leave the mesh",
           .details = "It may connect to mesh addresses, to registered addresses of services, to this host's loopback and DNS servers, and to the\n"
                      "networks of --except. All else gets \"Connection refused\" at once; the agent's log says who wanted where. Holds for\n"
                      "connections made from now on, over restarts of everything. Needs root, and BPF in the kernel. Replaces what the target had.\n"
                      "Registered addresses are dialled directly, past mutual TLS and intentions, unless the program is captured, too.",
           .arguments = {target()},
           .flags = with_places({except}),
           .examples = {{"meshctl egress mesh legacy.service", "its next connection to a host that is no service is refused"},
                        {"meshctl egress mesh user:shop --except 203.0.113.0/24", "all programs of a user, but for their payment provider"}},
           .run = egress_mesh},
          {.path = "egress count",
           .summary = "Let them through and count them by destination",
           .details = "To see what 'egress mesh' would refuse; and to let a program out that is in a control group which may not.",
           .arguments = {target()},
           .flags = with_places({except}),
           .examples = {{"meshctl egress count legacy.service", "then 'meshctl egress status' lists where it goes"}},
           .run = egress_count},
          {.path = "egress open",
           .summary = "Let a program connect wherever it wants again",
           .details = "With the last policy and the last capture everything of it goes from the kernel.",
           .arguments = {target()},
           .flags = with_places({}),
           .examples = {{"meshctl egress open legacy.service", "its next connection goes where it wants"}},
           .run = egress_open},
          {.path = "egress status",
           .summary = "Show who may not leave the mesh, and where they wanted to go",
           .flags = with_places({}),
           .examples = {{"meshctl egress status", "a line for each policy, and one for each destination"}},
           .run = egress_status}};
}

}  // namespace mesh::cli
