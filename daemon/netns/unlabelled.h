// Follows the network namespaces of an engine's containers that have no mesh.service label. It has its own
// connection, so that they cannot delay the labelled ones. After an error, the last list stays in effect.
// Loop thread.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "daemon/netns/engine_client.h"
#include "daemon/netns/runtime.h"

namespace mesh::netns {

class UnlabelledContainers {
 public:
  UnlabelledContainers(net::Loop& loop, std::string socket_path, UniqueFunction<void()> on_change)
      : client_(loop, std::move(socket_path)), on_change_(std::move(on_change)) {}

  void scan();
  // The next scan inspects these again.
  void forget_mentioned(const std::string& events);
  void forget_all() { current_.clear(); }

  [[nodiscard]] const std::map<std::string, Outsider>& containers() const { return containers_; }

 private:
  void on_list(const Result<JsonValue>& list);
  void inspect_next();
  void on_details(const std::string& id, const Result<JsonValue>& details);

  EngineClient client_;
  UniqueFunction<void()> on_change_;
  std::map<std::string, Outsider> containers_;  // by ID
  std::set<std::string> current_;
  std::vector<std::string> to_inspect_;
  bool scan_again_ = false;
};

}  // namespace mesh::netns
