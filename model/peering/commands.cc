#include "model/peering/commands.h"

#include <algorithm>

namespace mesh::model {

MESH_MESSAGE_TABLE(KeyedPeerSite, MESH_KEYED_PEER_SITE_FIELDS)

ImportQuota import_quota(const PeeringSettings& settings) {
  const std::size_t rows =
      settings.rows_max == 0 ? kImportRowsDefault : std::min<std::size_t>(settings.rows_max, kImportRowsMax);
  return {rows, std::max(rows * kImportBytesPerRow, kImportBatchBytesMax)};
}

std::size_t import_size(const RowChange& row) { return row.key.size() + (row.value ? row.value->size() : 0); }

std::vector<PeerImportCommand> import_batches(const Peering& peering, std::vector<RowChange> rows) {
  std::vector<PeerImportCommand> out;
  std::size_t bytes = 0;
  for (RowChange& row : rows) {
    bytes += import_size(row);
    if (out.empty() || out.back().rows.size() == kImportBatchRowsMax || bytes > kImportBatchBytesMax) {
      out.push_back({peering.name, peering.id, {}, static_cast<std::uint32_t>(out.size()), true});
      bytes = import_size(row);
    }
    out.back().rows.push_back(std::move(row));
  }
  if (!out.empty()) out.back().more = false;
  return out;
}

Result<PeeringTokenUse> check_peering_token(const Peering& peering, const PeeringEstablishCommand& body,
                                            WallTime now) {
  const bool open = !body.token_hash.empty() && peering.token_expires_at && now < *peering.token_expires_at;
  if (open && body.token_hash == peering.used_token_hash && peering.is_trusted() &&
      peering.remote->cluster_id == body.remote.site.cluster_id && peering.root_keys == body.remote.root_keys)
    return PeeringTokenUse::Repeated;
  if (!open || body.token_hash != peering.token_hash)
    return error(Code::Denied, "the peering token is invalid, expired or already used; generate a new one");
  return PeeringTokenUse::First;
}

}  // namespace mesh::model
