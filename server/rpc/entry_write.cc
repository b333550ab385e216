#include "server/rpc/entry_write.h"

#include "model/acl/permit.h"
#include "server/state/agent_levels.h"
#include "server/state/levels.h"

namespace mesh::server {
namespace {

// `next` is null for a deletion. Returns Force.
template <class Body>
bool prepare_entry_body(const State& state, const model::Rights& writer, Body& body, model::ConfigKind kind,
                        const std::string& name, const model::ConfigEntry* next) {
  const model::Catalog& before = state.catalog();
  body.force = false;
  if (!writer.allows(model::need_of(kind, name, model::AclAccess::Write))) {
    const model::ConfigEntry* stored = before.config_entry(kind, name);
    const std::uint64_t index = stored == nullptr ? 0 : stored->modify_index;
    body.index = !body.cas || body.index == index ? index : UINT64_MAX;  // a guessed future index must fail
    body.cas = true;
  }
  if (writer.is_unrestricted() || !has_trait(kind, model::kPerService) ||
      !cluster_supports(state, model::kBrokenEntriesLevel))
    return false;
  model::Catalog after = before;
  const auto row = next == nullptr ? std::nullopt : std::optional(encode(*next));
  if (!after.change({config_table(kind), config_key(kind, name), row}, before.index() + 1).ok()) return false;
  // Older agents would ignore all of a broken chain, including its filters.
  body.force = state.chain_checker().breaks_only_others(before, after, writer) &&
               hosts_below(state, model::kBrokenEntriesLevel).empty();
  return body.force;
}

}  // namespace

void prepare_entry_write(const State& state, const model::Rights& writer, model::Command& command) {
  bool forced = false;
  if (auto* put = command.config_put())
    forced = prepare_entry_body(state, writer, *put, put->entry.kind, put->entry.name, &put->entry);
  if (auto* gone = command.config_delete())
    forced = prepare_entry_body(state, writer, *gone, gone->kind, gone->name, nullptr);
  if (forced) command.level = model::level_of(command);
}

}  // namespace mesh::server
