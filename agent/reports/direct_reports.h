// The rows of a DirectRecord as the leader has them, and how soon it needs the changes. Pure; one thread.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "model/telemetry/caller_record.h"

namespace mesh::agent {

class DirectReports {
 public:
  struct Changes {
    bool urgent = false;   // a new row, one that is seen after a pause, or other `open` or `captured`
    bool counts = false;   // further connections
    bool removed = false;  // only a complete report tells the leader
  };
  [[nodiscard]] Changes compare(std::span<const model::DirectFlow> rows) const;
  // Returns the rows to send, and takes them as reported.
  [[nodiscard]] std::vector<model::DirectFlow> take(std::span<const model::DirectFlow> rows, bool whole);

 private:
  using Key = std::tuple<std::string, std::string, std::string, std::string, bool>;
  static Key key(const model::DirectFlow& row) {
    return {row.destination, row.address, row.unit, row.source, row.same_host};
  }

  std::map<Key, model::DirectFlow> reported_;
};

}  // namespace mesh::agent
