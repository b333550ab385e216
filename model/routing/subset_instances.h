// Selects a service's instances by subset. The JSON that filters match is built once for all subsets. Pure.
#pragma once

#include "base/schema/message_json.h"
#include "base/text/filter.h"
#include "model/acl/credentials.h"
#include "model/catalog/catalog.h"
#include "model/service/selectors.h"

namespace mesh::model {

class SubsetInstances {
 public:
  // With `masks`, a filter cannot probe the credentials in checks.
  SubsetInstances(const Catalog& catalog, const std::string& service, bool masks = false)
      : all_(catalog.instances_of(service)), masks_(masks) {}

  [[nodiscard]] const std::vector<InstanceView>& all() const { return all_; }
  [[nodiscard]] std::vector<InstanceView> in(const ServiceSubset& subset) {
    const auto filter = Filter::compile(subset.filter, what_selector_names);  // checked when it was written
    std::vector<InstanceView> out;
    for (std::size_t i = 0; i < all_.size(); ++i) {
      const bool passes = !subset.only_passing || all_[i].status == CheckStatus::Passing;
      if (passes && (subset.filter.empty() || (filter.ok() && filter->matches(json(i)))))
        out.push_back(all_[i]);
    }
    return out;
  }

 private:
  const JsonValue& json(std::size_t i) {
    for (std::size_t next = json_.size(); next <= i; ++next) {
      const InstanceView& view = all_[next];
      std::string text;
      JsonWriter out(text);
      out.begin_object();
      out.key("Node");
      write_json(out, *view.node);
      out.key("Service");
      write_json(out, *view.instance);
      out.key("Checks");
      out.begin_list();
      for (const Check* check : view.checks)
        masks_ ? write_json(out, masked(*check)) : write_json(out, *check);
      out.end_list();
      out.end_object();
      auto value = parse_json(text);
      json_.push_back(value.ok() ? std::move(*value) : JsonValue());
    }
    return json_[i];
  }

  std::vector<InstanceView> all_;
  bool masks_;
  std::vector<JsonValue> json_;
};

}  // namespace mesh::model
