#include "server/peering/import_scheduler.h"

#include "base/mutant.h"

namespace mesh::server {

namespace {

constexpr int kImportShares = 4;
constexpr Duration kImportPauseMax = milliseconds(500);

Duration import_cost(const model::Command& command) {
  std::size_t rows = command.peering_delete() ? model::kImportBatchRowsMax : 0;
  if (command.peer_import()) rows = command.peer_import()->rows.size();
  return std::max({TokenBucket::cost(1, kImportWritesPerSecondMax),
                   TokenBucket::cost(rows, kImportRowsPerSecondMax),
                   TokenBucket::cost(encode(command).size(), kImportBytesPerSecondMax)});
}

}  // namespace

void ImportScheduler::update(const model::Catalog& catalog, MonoTime now) {
  auto previous = std::exchange(entries_, {});
  for (const model::Peering* peering : catalog.peerings()) {
    if (!peering->is_trusted() && peering->status.state != model::PeeringState::Deleting) continue;
    entries_.insert(previous.extract(peering->id));
    Entry& entry = entries_[peering->id];
    entry.alias = peering->name;
    if (!peering->is_trusted())
      entry.importer.reset();
    else if (entry.importer == nullptr)
      entry.importer = std::make_unique<Importer>(*peering, now);
  }
}

Importer* ImportScheduler::importer(std::string_view peering_id) {
  const auto found = entries_.find(peering_id);
  return found == entries_.end() ? nullptr : found->second.importer.get();
}

std::optional<model::Command> ImportScheduler::next(const model::Catalog& catalog, MonoTime now,
                                                    WallTime wall) {
  if (proposed_at_ || now < throttle_.ready_at()) return std::nullopt;
  auto it = entries_.upper_bound(last_);
  for (std::size_t visited = 0; visited < entries_.size(); ++visited, ++it) {
    if (it == entries_.end()) it = entries_.begin();
    auto& [id, entry] = *it;
    if (now < entry.throttle.ready_at()) continue;
    auto command = entry.importer != nullptr
                       ? entry.importer->next_command(catalog, *catalog.peering(entry.alias), now, wall)
                       : model::make_command(model::PeeringDeleteCommand{entry.alias, id});
    if (!command) continue;
    const Duration cost = MESH_MUTANT(PeerImportUnpaced) ? Duration() : import_cost(*command);
    throttle_.charge(now, cost);
    entry.throttle.charge(now, kImportShares * cost);
    last_ = id;
    proposed_at_ = now;
    return command;
  }
  return std::nullopt;
}

void ImportScheduler::finished(const Status& status, MonoTime now) {
  // Pausing for as long as the write took leaves half of a slow log to local writes.
  const Duration elapsed = now - std::exchange(proposed_at_, std::nullopt).value_or(now);
  if (!MESH_MUTANT(PeerImportUnpaced)) throttle_.charge(now, std::min(elapsed, kImportPauseMax));
  if (Importer* writer = importer(last_)) writer->finished(status, now);
}

MonoTime ImportScheduler::next_release(MonoTime now) const {
  if (now < throttle_.ready_at()) return throttle_.ready_at();
  MonoTime release = kNever;
  for (const auto& [id, entry] : entries_)
    if (now < entry.throttle.ready_at()) release = std::min(release, entry.throttle.ready_at());
  return release;
}

}  // namespace mesh::server
