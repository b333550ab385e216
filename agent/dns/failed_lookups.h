// Counts the lookups of watched services that found no such name. Other names cost no memory, so clients
// cannot fill the table. Any thread.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/monitor.h"

namespace mesh::dns {

class FailedLookups {
 public:
  using Counts = std::map<std::string, std::uint64_t, std::less<>>;  // by service key

  void record(std::string_view service) {
    counts_.change([service](Counts& counts) {
      if (const auto found = counts.find(service); found != counts.end()) ++found->second;
    });
  }
  void watch(const std::string& service) {
    counts_.change([&service](Counts& counts) { counts.try_emplace(service); });
  }
  void forget(const std::string& service) {
    counts_.change([&service](Counts& counts) { counts.erase(service); });
  }
  // The services that have had failures since the previous call.
  [[nodiscard]] Counts take() {
    return counts_.change([](Counts& counts) {
      Counts failed;
      for (auto& [service, count] : counts)
        if (count != 0) failed.emplace(service, std::exchange(count, 0));
      return failed;
    });
  }

 private:
  Monitor<Counts> counts_;
};

}  // namespace mesh::dns
