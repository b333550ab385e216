#include "server/consensus/scrub.h"

#include <utility>

namespace mesh::server {

Scrub::Scrub(Parts parts) : parts_(std::move(parts)), timer_(parts_.loop, [this] { read_piece(); }) {
  if (parts_.metrics != nullptr)
    passes_ = parts_.metrics->counter({"meshd_tables_scrubs_total", "Full scans of the on-disk state tables that found no corruption"});
  begin();
}

void Scrub::begin() {
  close();
  timer_.start_after(parts_.every);
}

// The view belongs to the store and is released on the worker.
void Scrub::close() {
  if (reading_ == nullptr) return;
  parts_.worker.run([reading = std::exchange(reading_, nullptr)] { return reading->reset(), Unit{}; }, [](Unit) {});
}

void Scrub::read_piece() {
  if (reading_ == nullptr) reading_ = std::make_shared<std::unique_ptr<raft::TableSnapshot>>();
  parts_.worker.run(
      [&tables = parts_.tables, reading = reading_]() -> Result<std::size_t> {
        if (*reading == nullptr) {
          MESH_TRY(snapshot, tables.snapshot());
          *reading = std::move(snapshot);
        }
        MESH_TRY(rows, (*reading)->next(kPieceBytes));
        return rows.size();
      },
      [this, reading = reading_](const Result<std::size_t>& rows) { on_piece(reading, rows); });
}

void Scrub::on_piece(const Reading& reading, const Result<std::size_t>& rows) {
  if (reading != reading_) return;  // begun anew meanwhile
  if (rows.ok() && *rows > 0) return timer_.start_after(kPieceEvery);
  if (rows.ok()) passes_.add();
  if (rows.ok() || rows.error().code != Code::Corrupt) return begin();
  close();
  parts_.damaged(rows.error());
}

}  // namespace mesh::server
