#include "agent/http_api/reading.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "agent/http_api/access.h"
#include "base/hash.h"

namespace mesh::agent {

Reading::Reading(const AgentView& view, const Target& target, std::uint64_t min_index)
    : view_(view),
      target_(target),
      min_index_(min_index),
      json_(body_, JsonWriter::Options{.pretty = target.flag("pretty")}) {}

Reading::~Reading() {
  if (rights_) log_refusal(*rights_, bearer_);
}

model::Rights& Reading::rights() {
  if (rights_) return *rights_;
  bearer_ = target_.bearer;
  return rights_.emplace(rights_of(view_, bearer_));
}

bool Reading::shows(const model::Node& node, const model::Check& check) {
  return shows(node) && (check.service_id.empty() || shows(model::AclResource::Service, check.service_name));
}

bool Reading::newer(std::uint64_t index) {
  index_ = std::max<std::uint64_t>(index, 1);
  wanted_ = is_news_to(min_index_);
  return wanted_;
}

bool Reading::other(std::uint64_t index) {
  ordered_ = false;
  return newer(index);
}

bool Reading::other_than(std::string_view text) { return other(xxh3_64(text)); }

std::string content_hash_text(std::uint64_t hash) { return fmt::format("{:016x}", hash); }

std::uint64_t content_hash_of(std::string_view text) {
  std::uint64_t hash = 0;
  const auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), hash, 16);
  return problem == std::errc() && end == text.data() + text.size() ? hash : 0;
}

}  // namespace mesh::agent
