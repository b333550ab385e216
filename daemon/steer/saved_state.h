// Copies of the helper's inputs, so that it can enforce them at boot, before the agent or a directory service
// runs (docs/internals/formats/steer.md). Blocks. Each file has one writer at a time.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "agent/capture/registered.h"
#include "base/result.h"
#include "daemon/steer/capture_list.h"

namespace mesh::steer {

using UserIds = std::map<std::string, std::uint32_t>;

// The readers log a corrupt file and treat it as missing. The writers skip a file that would not change.
class SavedState {
 public:
  // With an empty folder name, nothing is saved.
  explicit SavedState(std::string folder) : folder_(std::move(folder)) {}

  // The agent's file in `run_folder`, completed from the saved copy if it is missing, corrupt or partial.
  [[nodiscard]] std::optional<agent::Registered> registered(const std::string& run_folder) const;
  [[nodiscard]] std::optional<CaptureList> list() const;
  [[nodiscard]] UserIds users() const;

  [[nodiscard]] Status save(agent::Registered registered) const;
  [[nodiscard]] Status save(const CaptureList& list, const UserIds& users) const;
  [[nodiscard]] Status remove() const;

 private:
  // An empty text removes the file.
  [[nodiscard]] Status write(std::string_view name, const std::string& text) const;

  std::string folder_;
};

}  // namespace mesh::steer
