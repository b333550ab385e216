// A fixed number of slots shared by named clients. A client may hold as many slots as it leaves free: half
// of them when it is alone, and a third when two compete evenly. One thread.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>

namespace mesh {

class FairQuota {
 public:
  // Released when its last copy is destroyed. May outlive the quota.
  using Slot = std::shared_ptr<void>;

  explicit FairQuota(std::size_t capacity) : capacity_(capacity) {}

  // Null if the client has used up its share.
  [[nodiscard]] Slot acquire(const std::string& client);
  [[nodiscard]] std::size_t held_by(const std::string& client) const;

 private:
  struct Usage {
    std::size_t total = 0;
    std::map<std::string, std::size_t> by_client;
  };

  std::size_t capacity_;
  std::shared_ptr<Usage> usage_ = std::make_shared<Usage>();
};

}  // namespace mesh
