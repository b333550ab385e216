// Faults: what is wrong with a thing that somebody declared, each as one sentence that names the field. One thread.
#pragma once

#include <fmt/format.h>

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/text/time_text.h"
#include "model/names.h"
#include "model/service/service.h"

namespace mesh::model {

class Faults {
 public:
  template <class... Args>
  void add(fmt::format_string<Args...> format, Args&&... args) {
    list_.push_back(fmt::format(format, std::forward<Args>(args)...));
  }
  void at_most(std::string_view field, std::size_t count, std::size_t max) {
    if (count > max) add("{}: {} entries exceed the limit of {}", field, count, max);
  }
  void name(std::string_view field, std::string_view value) {
    if (const std::string_view fault = name_fault(value); !fault.empty()) add("{} {}", field, fault);
  }
  // Zero stands for the default and is always valid.
  void duration(std::string_view field, Duration value, Duration min, Duration max) {
    if (value != Duration{} && (value < min || value > max))
      add("{} {} is out of range; use {} to {}", field, format_duration(value), format_duration(min), format_duration(max));
  }
  void meta(std::string_view field, const std::map<std::string, std::string>& pairs) {
    at_most(field, pairs.size(), kServiceMetaMax);
    for (const auto& [key, value] : pairs) {
      if (key.empty()) add("{} contains an empty key", field);
      if (key.size() > kServiceMetaKeyMax) add("{} key {}... exceeds {} bytes", field, key.substr(0, 32), kServiceMetaKeyMax);
      if (value.size() > kServiceMetaValueMax) add("{}.{} exceeds {} bytes", field, key.substr(0, 64), kServiceMetaValueMax);
    }
  }
  std::vector<std::string> take() { return std::move(list_); }

 private:
  std::vector<std::string> list_;
};

}  // namespace mesh::model
