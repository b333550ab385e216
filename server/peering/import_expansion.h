// Estimates the size of a peer's rows after agents have joined them. A node and its checks are repeated for
// each instance, an instance's tags for each of its checks, and its endpoints for each port and subset.
// Copies are cheap, and a change costs logarithmic time. No I/O.
#pragma once

#include "base/persistent_map.h"
#include "model/catalog/catalog.h"

namespace mesh::server {

inline constexpr std::size_t kImportExpansionFactor = 16;  // times the byte quota

class ImportExpansion {
 public:
  // `before` has the row's previous value, if there is one.
  void apply(const model::Catalog& before, const model::RowChange& row);
  [[nodiscard]] std::size_t bytes() const { return static_cast<std::size_t>(bytes_); }

 private:
  enum class Join : std::uint8_t { Node, Tags, Endpoints };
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
};

}  // namespace mesh::server
