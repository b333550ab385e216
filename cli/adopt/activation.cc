#include "cli/adopt/activation.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "cli/adopt/peers.h"
#include "cli/adopt/watch.h"
#include "cli/invocation.h"
#include "cli/self.h"
#include "model/identity/token.h"
#include "model/names.h"
#include "model/service/shared_unit.h"

namespace mesh::cli {
namespace {

constexpr Duration kActivationWait = seconds(15);
constexpr Duration kActivationPoll = milliseconds(100);

// `pending` returns what is still missing, or an empty string.
template <class Pending>
Status await_activation(Client& client, Pending pending) {
  for (Duration waited{};; waited += kActivationPoll) {
    const Result<std::string> missing = pending();
    if (missing.ok() && missing->empty()) return {};
    if (waited >= kActivationWait)
      return error(Code::Timeout, "after {}, {}; see 'meshctl doctor' and 'journalctl -u meshd'",
                   format_duration(kActivationWait), missing.ok() ? *missing : missing.error().message);
    client.pause(kActivationPoll);
  }
}

Result<std::string> pending_registration(Client& client, const std::string& name) {
  MESH_TRY(self, read_self(client));
  MESH_TRY(instances, client.get_json("/v1/catalog/service/" + url_escape(name)));
  for (const JsonValue& one : instances.items())
    if (cell(one, "ServiceID") == name && cell(one, "Node") == self.node) return std::string();
  return name + " is not in the catalog";
}

Result<std::string> pending_settings(Client& client, const Sight& sight) {
  MESH_TRY(local, local_instances(client));
  const bool applied = std::ranges::any_of(local, [&sight](const model::ServiceInstance& one) {
    return one.name == sight.registered_as &&
           (one.process->unit == sight.unit || !model::stands_for_itself(sight.unit));
  });
  return applied ? std::string() : sight.registered_as + " lacks its settings";
}

Result<std::string> pending_identity(Client& client, const Sight& sight, const std::string& name) {
  const std::string service = model::fold_name(name);
  MESH_TRY(steps,
           client.get_json(fmt::format("/v1/mesh/explain?source={0}&destination={0}", url_escape(service))));
  bool has_rule = false;
  for (const JsonValue& step : steps.at("Findings").items()) {
    if (step.string_at("Where") != service) continue;
    const std::string check = step.string_at("Check");
    if (check == "certificate" && step.string_at("Level") == "error") return name + " has no certificate";
    // The rule is described by its control group, which ends in the unit.
    if (check == "caller") has_rule = step.string_at("What").find("/" + sight.unit) != std::string::npos;
  }
  if (!has_rule) return fmt::format("the agent has no process rule for {}", sight.unit);
  // Another service's rule can match the same processes.
  if (const auto process = process_of_unit(sight.unit)) {
    MESH_TRY(who,
             client.get_json(fmt::format("/v1/mesh/whoami?uid={}&cgroup={}", process->uid, process->cgroup)));
    if (who.string_at("Identity") != service)
      return fmt::format("{} does not call as {}: {}", sight.unit, name, who.string_at("Reason"));
  }
  return std::string();
}

}  // namespace

Status check_host_may_register(Client& client, const std::string& name) {
  const auto cluster = client.get_json("/v1/mesh/cluster");
  if (!cluster.ok()) return {};  // the wait reports a real problem
  std::vector<std::string> patterns;
  for (const JsonValue& pattern : cluster->at("AllowedServices").items())
    patterns.emplace_back(pattern.string().value_or(""));
  if (patterns.empty() || model::service_allowed(patterns, name)) return {};
  MESH_TRY(self, read_self(client));
  const std::string allowed = fmt::format("{}", fmt::join(patterns, ","));
  return error(Code::Denied,
               "this host may register only {}, so nothing was changed; to add {}, run 'meshctl cluster "
               "allowed-services {} {}' on a server",
               allowed, name, shell_word(self.node), shell_word(allowed + "," + name));
}

Status wait_until_registered(Client& client, const Sight& sight, const std::string& name) {
  return await_activation(client, [&] {
    return sight.registered_as.empty() ? pending_registration(client, name) : pending_settings(client, sight);
  });
}

Status wait_for_identity(Client& client, const Sight& sight, const std::string& name) {
  return await_activation(client, [&] { return pending_identity(client, sight, name); });
}

}  // namespace mesh::cli
