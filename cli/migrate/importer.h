// Reads the mesh, plans against it and writes the difference in atomic batches. It stores nothing on disk, so
// the next run continues an interrupted one.
#pragma once

#include "cli/client.h"
#include "cli/migrate/migration_plan.h"

namespace mesh::cli {

class Importer {
 public:
  explicit Importer(Client& mesh) : mesh_(mesh) {}

  // Writes nothing. Precondition: this source cannot be copied into this mesh at all.
  [[nodiscard]] Status compare(const ConsulData& data);
  // Writes what compare() found. If the plan has a blocker, rules stay as they are, except that tokens are
  // revoked.
  [[nodiscard]] Status write();
  // Records the status in the mesh. Conflict if the mesh's keys are not exactly the planned ones.
  [[nodiscard]] Status record(model::Migration status);
  // Makes the next compare() read the mesh's keys again. Needed if another process may have written them.
  void forget_keys();

  [[nodiscard]] const model::Catalog& catalog() const { return catalog_; }
  [[nodiscard]] const MigrationPlan& plan() const { return plan_; }
  [[nodiscard]] const KeyPlan& key_plan() const { return keys_; }
  [[nodiscard]] const model::Migration& summary() const { return summary_; }
  [[nodiscard]] std::size_t pending() const {
    return plan_.changes.size() + keys_.writes.size() + keys_.removals.size();
  }

 private:
  Status read_mesh_keys();
  Status check_source(const ConsulData& data) const;
  void summarize(const ConsulData& data);

  Client& mesh_;
  model::Catalog catalog_;
  std::optional<KeyHashes> mesh_keys_;
  std::shared_ptr<const KeyMap> planned_keys_;
  std::string too_old_;  // as given to plan_keys()
  KeyPlan keys_;
  MigrationPlan plan_;
  model::Migration summary_;
};

// The result has a cluster row.
[[nodiscard]] Result<model::Catalog> read_mesh_catalog(Client& mesh);
[[nodiscard]] Status send_batch(Client& mesh, const model::MigrateCommand& batch);

}  // namespace mesh::cli
