// Keeps a caller's connections to a service with port ranges on one instance, so that a data connection
// reaches the instance that negotiated its port. Shared by all workers; any thread. It holds at most one
// entry for each open connection.
#pragma once

#include <cstdint>
#include <memory>
#include <unordered_map>
#include <vector>

#include "base/monitor.h"
#include "model/service/instance_name.h"

namespace mesh::proxy {

class SessionTable {
 public:
  using Hold = std::shared_ptr<const void>;  // must not outlive the table

  // `key` stands for the caller and the service. The instance is listed until its last hold is destroyed.
  [[nodiscard]] Hold hold(std::uint64_t key, model::InstanceHash instance);
  // The most recently added is last.
  [[nodiscard]] std::vector<model::InstanceHash> instances(std::uint64_t key) const;

 private:
  struct Held {
    model::InstanceHash instance;
    std::size_t connections;
  };
  void release(std::uint64_t key, model::InstanceHash instance);

  using Table = std::unordered_map<std::uint64_t, std::vector<Held>>;
  Monitor<Table> held_;
};

}  // namespace mesh::proxy
