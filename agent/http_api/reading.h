// A read of the agent's view: what a handler gets and where its answer goes. Pure: no I/O, no clock; the same call is
// made again for each new view while a blocking query waits.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "agent/http_api/target.h"
#include "agent/membership/nearness.h"
#include "agent/view.h"
#include "base/text/filter.h"
#include "base/text/json.h"
#include "base/result.h"
#include "model/acl/rights.h"

namespace mesh::agent {

class Reading {
 public:
  // Borrows view and target. min_index 0: the caller takes any answer.
  Reading(const AgentView& view, const Target& target, std::uint64_t min_index);
  ~Reading();  // logs what was refused
  Reading(const Reading&) = delete;
  Reading& operator=(const Reading&) = delete;

  [[nodiscard]] const AgentView& view() const { return view_; }
  [[nodiscard]] const model::Catalog& catalog() const { return view_.catalog; }
  [[nodiscard]] const Target& target() const { return target_; }
  // Path argument i. REQUIRES the route's pattern has it.
  [[nodiscard]] const std::string& argument(std::size_t i) const { return target_.arguments.at(i); }

  // Says by which index the answer is known. False: the caller has seen that already, so no body is wanted now.
  // A handler of replicated data calls this first, once.
  [[nodiscard]] bool newer(std::uint64_t index);
  // The same for what has no order but changes its index each time: anything else than the caller has seen is wanted.
  [[nodiscard]] bool other(std::uint64_t index);
  // Likewise by the answer itself: with the hash of its text as index.
  [[nodiscard]] bool other_than(std::string_view text);
  // Whether the answer is for somebody who has seen this index.
  [[nodiscard]] bool is_news_to(std::uint64_t seen) const { return ordered_ ? index_ > seen : index_ != seen; }
  [[nodiscard]] std::uint64_t index() const { return index_; }
  [[nodiscard]] bool wanted() const { return wanted_; }

  // By the parameter `near`, else by `otherwise`.
  [[nodiscard]] Nearness nearness(std::string_view otherwise = {}) const { return {view_.members, target_.query.get("near").value_or(otherwise), view_.catalog}; }

  [[nodiscard]] model::Rights& rights();
  // Whether the caller may read such a row.
  [[nodiscard]] bool shows(model::AclResource resource, std::string_view name) { return rights().shows(to_read(resource, name)); }
  [[nodiscard]] bool shows(const model::Node& node) { return shows(model::AclResource::Node, node.name); }
  [[nodiscard]] bool shows(const model::ServiceInstance& instance) { return shows(model::AclResource::Service, instance.name); }
  [[nodiscard]] bool shows(const model::Node& node, const model::Check& check);
  [[nodiscard]] bool filtered() const { return rights_ && rights_->filtered(); }

  void use_filter(std::optional<Filter> filter) { filter_ = std::move(filter); }
  [[nodiscard]] bool filter_is_spent() const { return filter_ && filter_->is_spent(); }

  // The answer is not the same each time: it is shuffled.
  void vary() { varies_ = true; }
  // Another reading of the same view would write the same, and log nothing.
  [[nodiscard]] bool repeats() const { return !varies_ && (!rights_ || rights_->refusal().empty()); }

  [[nodiscard]] JsonWriter& json() { return json_; }
  [[nodiscard]] std::string take_body() { return std::move(body_); }

 private:
  const AgentView& view_;
  const Target& target_;
  std::uint64_t min_index_;
  std::uint64_t index_ = 0;
  bool wanted_ = true;
  bool ordered_ = true;
  bool varies_ = false;
  std::optional<model::Rights> rights_;  // once they are asked for
  Bearer bearer_;                        // likewise: the target may go before this
  std::optional<Filter> filter_;
  std::string body_;
  JsonWriter json_;
};

// Such a hash as clients see it, and back; 0: it is none of ours.
[[nodiscard]] std::string content_hash_text(std::uint64_t hash);
[[nodiscard]] std::uint64_t content_hash_of(std::string_view text);

}  // namespace mesh::agent
