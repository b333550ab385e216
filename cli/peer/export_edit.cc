#include "cli/peer/export_edit.h"

#include <algorithm>

#include "cli/commands/policy.h"
#include "cli/output.h"
#include "model/peering/exports.h"
#include "model/plan/config_entries.h"

namespace mesh::cli {
namespace {

constexpr int kExportEditAttempts = 16;

// The sameness groups, followed by the exported-services entry, which is empty if none is stored.
Result<std::vector<model::ConfigEntry>> read_export_entries(Client& client) {
  MESH_TRY(entries, read_entries(client, {"sameness-group", "exported-services"}));
  if (entries.empty() || entries.back().kind != model::ConfigKind::ExportedServices)
    entries.push_back(
        {.kind = model::ConfigKind::ExportedServices, .name = std::string(model::kExportedServicesName)});
  return entries;
}

// These two return whether the entry changed.
bool add_export_consumer(model::ConfigEntry& entry, const std::string& service, const std::string& peer) {
  model::GatewayBackend* listed = nullptr;
  for (model::GatewayBackend& item : entry.services) {
    if (!model::same_name(item.name, service)) continue;
    for (const model::ServiceConsumer& consumer : item.consumers)
      if (model::same_name(consumer.peer, peer)) return false;
    listed = &item;
  }
  if (listed == nullptr) listed = &entry.services.emplace_back(model::GatewayBackend{.name = service});
  listed->consumers.push_back({.peer = peer});
  return true;
}

bool remove_export_consumer(model::ConfigEntry& entry, const std::string& service, const std::string& peer) {
  std::size_t removed = 0;
  const auto is_peer = [&](const auto& consumer) { return model::same_name(consumer.peer, peer); };
  for (model::GatewayBackend& item : entry.services)
    if (model::same_name(item.name, service)) removed += std::erase_if(item.consumers, is_peer);
  std::erase_if(entry.services, [](const auto& item) { return item.consumers.empty(); });
  return removed != 0;
}

Status check_unexported(const std::vector<model::ConfigEntry>& entries, const ExportEdit& edit) {
  const model::Peering partner{.name = edit.peer, .remote = model::PeerSite{}};
  const auto policy = model::ExportPolicy::of(model::catalog_of(entries, {}), partner);
  for (const std::string& service : edit.services) {
    if (!policy.exports(service)) continue;
    return error(Code::Conflict,
                 "'{}' would still be exported to {} through * or a sameness group, so nothing was changed; "
                 "see 'meshctl config show exported-services default'",
                 service, edit.peer);
  }
  return {};
}

}  // namespace

Status write_export_edit(Client& client, const ExportEdit& edit) {
  for (int attempt = 0; attempt < kExportEditAttempts; ++attempt) {
    MESH_TRY(entries, read_export_entries(client));
    std::vector<std::string> warnings;
    bool changed = false;
    for (const std::string& service : edit.services) {
      if ((edit.exported ? add_export_consumer : remove_export_consumer)(entries.back(), service,
                                                                         edit.peer)) {
        changed = true;
      } else if (!edit.exported) {
        warnings.push_back(fmt::format("'{}' was not exported to {}", service, edit.peer));
      }
    }
    if (!edit.exported) MESH_TRY_STATUS(check_unexported(entries, edit));
    // A removal is always written: without permission, the entry reads as empty.
    Status written = changed || !edit.exported ? write_entry(client, entries.back()) : Status();
    if (written.ok()) print_warnings(warnings);
    if (written.ok() || written.error().code != Code::Conflict) return written;
  }
  return error(Code::Conflict, "exported-services keeps changing concurrently; retry later");
}

}  // namespace mesh::cli
