// References to parts of the snapshot whose counts only one worker writes. A request that copied the
// snapshot's own pointer would write to a cache line that all workers share. Worker loop only.
#pragma once

#include <memory>
#include <unordered_map>

namespace mesh::proxy {

class LocalReferences {
 public:
  // Points to the same object and keeps it alive. The object is retained until clear(), so it must be part
  // of the snapshot and not made for one request.
  template <class T>
  [[nodiscard]] std::shared_ptr<const T> to(const std::shared_ptr<const T>& shared) {
    if (shared == nullptr) return nullptr;
    std::shared_ptr<const void>& owner = owners_[shared.get()];
    if (owner == nullptr) owner = std::make_shared<const std::shared_ptr<const T>>(shared);
    return {owner, shared.get()};
  }
  void clear() {
    if (!owners_.empty()) owners_ = {};
  }

 private:
  std::unordered_map<const void*, std::shared_ptr<const void>> owners_;
};

}  // namespace mesh::proxy
