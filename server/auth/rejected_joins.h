// Counts the joins that this server rejected because their token had expired or was used up. Only callers
// that showed the token's secret are counted. A plain value without I/O.
#pragma once

#include <algorithm>
#include <map>
#include <string>

#include "base/time.h"

namespace mesh::server {

inline constexpr std::size_t kRejectedJoinTokensMax = 64;  // beyond it, the least recent token is forgotten
inline constexpr Duration kRejectedJoinMemory = hours(1);

class RejectedJoins {
 public:
  struct Series {  // without a gap of kRejectedJoinMemory
    std::uint64_t count = 0;
    WallTime latest{};
  };

  void add(const std::string& token_id, WallTime now) {
    const Series* before = recent(token_id, now);
    const std::uint64_t count = before == nullptr ? 1 : before->count + 1;
    if (tokens_.size() == kRejectedJoinTokensMax && !tokens_.contains(token_id))
      tokens_.erase(std::ranges::min_element(tokens_, {}, [](const auto& one) { return one.second.latest; }));
    tokens_[token_id] = {count, now};
  }

  // Null unless a join with the token was rejected within kRejectedJoinMemory.
  [[nodiscard]] const Series* recent(const std::string& token_id, WallTime now) const {
    const auto found = tokens_.find(token_id);
    if (found == tokens_.end() || std::chrono::abs(now - found->second.latest) >= kRejectedJoinMemory)
      return nullptr;
    return &found->second;
  }

 private:
  std::map<std::string, Series> tokens_;
};

}  // namespace mesh::server
