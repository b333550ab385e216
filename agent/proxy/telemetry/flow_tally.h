// FlowTally: who called whom through one worker since the last take(): what policy decided here, on the called host.
//
// Worker loop only; has_more() from any thread. What was seen before costs a request one look-up and no allocation.
// Limits: kFlowsTalliedMax rows; what finds none is left out. Methods beyond those of RFC 9110 and PATCH are one: callers choose them.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/time.h"
#include "model/peering/qualified_name.h"
#include "model/policy/authorize.h"
#include "model/telemetry/flow.h"

namespace mesh::proxy {

// Empty for an opaque connection.
struct FlowRequest {
  std::string_view method;
  std::string_view path;
};

inline constexpr std::size_t kFlowsTalliedMax = 4'096;

class FlowTally {
 public:
  void count(const model::CallerName& source, std::string_view destination, const model::Decision& decision, FlowRequest request = {});

  [[nodiscard]] bool has_more() const { return has_more_.load(std::memory_order_relaxed); }
  struct Taken {
    std::vector<model::Flow> flows;
    std::uint64_t left_out = 0;  // connections and requests
  };
  // now: when they are said to have come.
  [[nodiscard]] Taken take(WallTime now);

 private:
  struct Row {
    std::uint64_t count = 0;
    std::uint64_t audited = 0;
    std::uint32_t idle = 0;  // times that it was not taken since there was nothing new
  };
  void set_key(std::string_view source, std::string_view destination, std::string_view method, model::Verdict verdict);
  void add(std::size_t rows_max, bool audited);

  std::string key_;  // of what is counted; its memory stays
  std::unordered_map<std::string, Row> rows_;
  std::uint64_t left_out_ = 0;
  std::atomic<bool> has_more_{false};
};

}  // namespace mesh::proxy
