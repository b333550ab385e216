#include "agent/membership/user_events.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/uuid.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kNotOffered = "[](){}|+?\\";
constexpr std::ptrdiff_t kStarsMax = 2;

// Whether the text begins with what the pattern says.
bool matches_here(std::string_view pattern, std::string_view text) {
  if (pattern.empty()) return true;
  if (pattern == "$") return text.empty();
  const auto fits = [&](std::string_view at) { return !at.empty() && (pattern[0] == '.' || pattern[0] == at[0]); };
  if (pattern.size() == 1 || pattern[1] != '*') return fits(text) && matches_here(pattern.substr(1), text.substr(1));
  while (true) {
    if (matches_here(pattern.substr(2), text)) return true;
    if (!fits(text)) return false;
    text.remove_prefix(1);
  }
}

}  // namespace

Status check_event_filter(std::string_view filter) {
  if (filter.find_first_of(kNotOffered) == filter.npos && std::count(filter.begin(), filter.end(), '*') <= kStarsMax) return {};
  return error(Code::Unsupported, "unsupported filter \"{}\": use only literal characters, '.', '^', '$' and at most two '*'", filter);
}

bool filter_matches(std::string_view filter, std::string_view text) {
  if (!check_event_filter(filter).ok()) return false;
  if (filter.starts_with('^')) return matches_here(filter.substr(1), text);
  for (;; text.remove_prefix(1)) {
    if (matches_here(filter, text)) return true;
    if (text.empty()) return false;
  }
}

bool is_meant(const gossip::UserEvent& event, const LocalState& node) {
  if (!filter_matches(event.node_filter, node.node().name)) return false;
  if (event.service_filter.empty()) return true;
  for (const auto& [id, service] : node.services()) {
    const std::vector<std::string>& tags = service.instance.tags;
    const bool tagged = event.tag_filter.empty() || std::any_of(tags.begin(), tags.end(), [&](const std::string& tag) {
                          return filter_matches(event.tag_filter, tag);
                        });
    if (tagged && filter_matches(event.service_filter, service.instance.name)) return true;
  }
  return false;
}

std::uint64_t listed_event_time(const gossip::UserEvent& event, std::uint64_t previous) {
  constexpr std::uint64_t kEpochSeconds = 1'767'225'600;  // the start of 2026, which lasts until 2094
  return std::max(previous + 1, std::max(event.ltime / 1000, kEpochSeconds) - kEpochSeconds);
}

std::uint64_t event_index(const gossip::UserEvent& event) {
  const auto id = Uuid::parse(event.id);
  if (!id.ok()) return 0;
  const Bytes raw(id->bytes().begin(), id->bytes().end());
  return read_be64(raw) ^ read_be64(ByteView(raw).substr(8));
}

}  // namespace mesh::agent
