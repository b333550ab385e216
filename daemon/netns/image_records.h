// Remembers, for each labelled container of one engine, which mesh labels its image sets. Docker's containerd
// store drops an image when its tag is rebuilt, even while a container runs it. Only root can write the
// records, because they decide whether a container may have an identity. Blocks on small local files.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/text/json.h"

namespace mesh::netns {

inline constexpr std::size_t kContainerIdLength = 64;

[[nodiscard]] bool is_container_id(std::string_view text);

class ImageRecords {
 public:
  ImageRecords(std::string state_dir, const std::string& socket_path);

  // True if an earlier run followed this engine and left no labelled container.
  [[nodiscard]] bool known_empty() const { return known_empty_; }

  void put(const std::string& id, const JsonValue& image);
  [[nodiscard]] std::optional<JsonValue> find(const std::string& id) const;
  void keep_only(const std::set<std::string>& ids);

  // Records that the container's labels are its own. This has no effect if its image is known.
  [[nodiscard]] static Status admit(const std::string& state_dir, const std::string& id);

 private:
  std::string state_dir_;
  std::string folder_;
  std::map<std::string, JsonValue> seen_;  // by container ID; covers a disk that cannot be written
  bool known_empty_ = false;
};

}  // namespace mesh::netns
