// meshctl rollout: which nodes have the intentions, entries and policies as they are now.
#include "model/policy/rollout.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/clock.h"
#include "base/schema/message_json.h"
#include "base/text/time_text.h"
#include "cli/commands/commands.h"
#include "cli/invocation.h"
#include "cli/output.h"

namespace mesh::cli {

namespace {

constexpr Duration kRolloutLookAgain = milliseconds(50);

std::string rollout_text(const model::Rollout& rollout) {
  Table nodes({"BEHIND", "STATE", "CURRENT AS OF"}), entries({"NOT EVERYWHERE", "CHANGE", "APPLIED ON"});
  for (const model::RolloutNode& node : rollout.behind)
    nodes.add({node.name, node.alive ? "alive" : "down", node.age ? format_duration(std::chrono::floor<milliseconds>(*node.age)) + " ago" : "not known"});
  for (const model::RolloutEntry& entry : rollout.entries) entries.add({entry.name, std::to_string(entry.index), fmt::format("{} of {}", entry.applied, rollout.nodes)});
  const std::string outdated = printable(fmt::format("running an older release: {}", fmt::join(rollout.outdated, ", "))) + "\n";
  return fmt::format("applied on {} of {} nodes\n{}{}{}", rollout.applied, rollout.nodes, rollout.outdated.empty() ? "" : outdated,
                     rollout.behind.empty() ? "" : "\n" + nodes.text(), rollout.entries.empty() ? "" : "\n" + entries.text());
}

}  // namespace

Status show_rollout(Invocation& run) {
  MESH_TRY(client, run.client());
  const MonoTime end = mono_now() + client->timeout();
  std::string version;  // of the policy when the wait began, if the cluster is large
  for (;; client->pause(kRolloutLookAgain)) {
    MESH_TRY(json, client->get_json(fmt::format("/v1/mesh/rollout?min-level={}{}", UINT32_MAX, version)));
    MESH_TRY(rollout, from_json<model::Rollout>(json));
    if (version.empty() && rollout.index != 0) version = fmt::format("&min-index={}", rollout.index);
    const bool waits = run.has("wait") && std::any_of(rollout.behind.begin(), rollout.behind.end(), [](const model::RolloutNode& node) { return node.alive; });
    if (waits && mono_now() < end) continue;
    if (!run.has("file") || !run.json()) run.show(json, rollout_text(rollout));  // 'apply' has JSON of its own
    return waits ? error(Code::Timeout, "some live nodes have not applied the change after {}; run 'meshctl doctor' on them", format_duration(client->timeout())) : Status();
  }
}

Flag wait_flag() { return {.name = "wait", .help = "wait until all live nodes have applied the changes, up to --timeout"}; }

std::vector<Command> rollout_commands() {
  return {{.path = "rollout",
           .summary = "Show which nodes have applied the latest intentions, config entries and policies",
           .flags = {wait_flag()},
           .examples = {{"meshctl rollout --wait", "wait for a change to take effect everywhere"}},
           .run = show_rollout}};
}

}  // namespace mesh::cli
