// Estimates the size of a peer's rows after agents have joined them. A node and its checks are repeated for
// each instance, an instance's tags for each of its checks, and its endpoints for each port and subset.
// The bytes that subset filters scan count too.
// Copies are cheap, and a change costs logarithmic time. No I/O.
#pragma once

#include <array>

#include "base/persistent_map.h"
#include "model/catalog/catalog.h"

namespace mesh::server {

inline constexpr std::size_t kImportExpansionFactor = 16;  // times the byte quota

class ImportExpansion {
 public:
  // `before` has the row's previous value, if there is one.
  void apply(const model::Catalog& before, const model::RowChange& row);
  [[nodiscard]] std::size_t bytes() const;

 private:
  enum class Join : std::uint8_t { Node, Tags, Endpoints, Filters, JoinedFilters };
  struct Repeated {
    std::int64_t copies = 0;
    std::int64_t bytes = 0;
  };

  // `sign` is 1 to add a row and -1 to remove it.
  void count(model::TableId table, ByteView value, std::int64_t sign);
  void count(const model::Node& node, std::int64_t sign);
  void count(const model::ServiceInstance& instance, std::int64_t sign);
  void count(const model::Check& check, std::int64_t sign);
  void count(const model::ConfigEntry& entry, std::int64_t sign);
  void adjust(Join join, Bytes name, Repeated change);

  PersistentMap<std::pair<Join, Bytes>, Repeated> joins_;
  std::int64_t bytes_ = 0;
  // A filter on nodes or checks is charged for the largest node or list of checks, for each instance.
  std::int64_t joined_scans_ = 0;
  std::array<std::int32_t, 64> joined_sizes_{};  // a histogram, by bit width
};

}  // namespace mesh::server
