#include "daemon/replace/policy_export.h"

#include <limits>

#include "base/clock.h"
#include "daemon/process/memory_file.h"
#include "daemon/replace/protocol.h"
#include "net/tls/identity.h"

namespace mesh::daemon {
namespace {

constexpr Duration kEndpointExportInterval = seconds(5);
constexpr int kExportPauseFactor = 10;  // encoding takes at most a tenth of the agent loop's time

std::uint64_t policy_hash_of(const model::Catalog& catalog) {
  std::uint64_t sum = 0;
  for (const model::TableHash& table : catalog.table_hashes())
    if (table.table_id != model::kTableInstances && table.table_id != model::kTableChecks &&
        table.table_id != model::kTableAddresses && !model::is_import_table(table.table_id))
      sum += table.hash;
  return sum;
}

}  // namespace

void PolicyState::release_containers() {
  if (snapshot == nullptr) return;
  auto copy = std::make_shared<proxy::ProxySnapshot>(*snapshot);
  copy->containers = std::make_shared<std::vector<proxy::ServiceBind>>();
  snapshot = std::move(copy);
}

Status PolicyExport::refresh(const PolicyState& state) {
  if (state.snapshot == nullptr) return error(Code::Unavailable, "the main process has no catalog");
  const model::Catalog& catalog = state.view->catalog;
  const proxy::Identities& identities = *state.snapshot->identities;
  const MonoTime start = mono_now();
  const std::uint64_t policy_hash = policy_hash_of(catalog);
  const bool urgent = !file_ || policy_hash != policy_hash_ || identities.trust != trust_;
  const bool due = catalog.hash() != catalog_hash_ && start >= not_before_ + kEndpointExportInterval;
  if (start < not_before_ || (!urgent && !due)) return {};

  PolicyUpdate update;
  model::Catalog::RowCursor cursor;
  update.rows = catalog.next_rows(cursor, std::numeric_limits<std::size_t>::max());
  for (const net::CertificateInfo& root : identities.trust->roots())
    update.trusted_roots.push_back(root.key_hash);
  update.expired_roots = identities.ended_roots;
  MESH_TRY(written, write_memory_file(encode(update)));
  file_ = std::move(written);
  ++version_;
  policy_hash_ = policy_hash;
  catalog_hash_ = catalog.hash();
  trust_ = identities.trust;
  not_before_ = start + kExportPauseFactor * (mono_now() - start);
  return {};
}

}  // namespace mesh::daemon
