// The fields of a row that cross sites. The exporter applies these allowlists to keep private data at home,
// and the importer applies them again because it does not trust the exporter. Pure; any thread.
#pragma once

#include "model/catalog/catalog.h"

namespace mesh::server {

inline constexpr std::size_t kImportRowBytesMax = std::size_t{64} << 10;

[[nodiscard]] model::RowChange public_row(const model::Node& node);
[[nodiscard]] model::RowChange public_row(const model::ServiceInstance& instance);
[[nodiscard]] model::RowChange public_row(const model::Check& check);
[[nodiscard]] model::RowChange public_row(const model::ConfigEntry& entry);

// Validates a row from a peer, and returns it in canonical form. A node's datacenter becomes `alias`.
[[nodiscard]] Result<model::RowChange> sanitize_row(const model::RowChange& row, std::string_view alias);

}  // namespace mesh::server
