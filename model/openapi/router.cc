#include "model/openapi/router.h"

#include <algorithm>

#include "base/text/uri.h"

namespace mesh::model::openapi {
namespace {

std::size_t literal_bytes(const SegmentPattern& pattern) {
  std::size_t bytes = 0;
  for (const std::string& literal : pattern) bytes += literal.size();
  return bytes;
}

}  // namespace

struct Router::Search {
  bool select(const std::vector<Target>& targets, std::string_view wanted) {
    for (const Target& target : targets) {
      const Operation& operation = *target.operation;
      if (base && std::ranges::count(operation.base_paths, *base) == 0) continue;
      if (operation.method == wanted)
        match.targets.push_back(&target);
      else
        match.allowed.insert(operation.method);
    }
    if (match.targets.empty()) return false;
    match.values.assign(values.begin(), values.end());
    return true;
  }

  std::string_view method;
  std::optional<std::string_view> base{};  // which an operation must have
  std::vector<std::string_view> values{};
  Match match{};
};

Status Router::add(const Operation& operation) {
  MESH_TRY(parsed, parse_template(operation.path));
  std::uint32_t node = 0;
  for (const SegmentPattern& segment : parsed.segments) node = child(node, segment);
  nodes_[node].targets.push_back({&operation, std::move(parsed.variables)});
  base_paths_.insert(operation.base_paths.begin(), operation.base_paths.end());
  return {};
}

std::uint32_t Router::child(std::uint32_t parent, const SegmentPattern& pattern) {
  const auto fresh = static_cast<std::uint32_t>(nodes_.size());
  if (pattern.size() == 1) {
    const auto [place, added] = nodes_[parent].literals.try_emplace(pattern.front(), fresh);
    if (!added) return place->second;
  } else {
    const auto [place, added] = pattern_nodes_.try_emplace({parent, pattern}, fresh);
    if (!added) return place->second;
    nodes_[parent].patterns.emplace(literal_bytes(pattern), std::pair(pattern, fresh));
  }
  nodes_.emplace_back();
  return fresh;
}

Router::Match Router::find(std::string_view method, std::string_view path,
                           std::optional<std::string_view> base) const {
  Search search{method};
  if (base) {
    (void)search_below(*base, path, search);
    return std::move(search.match);
  }
  for (const std::string& declared : base_paths_) {
    search.base = declared;
    if (search_below(declared, path, search)) break;
  }
  return std::move(search.match);
}

bool Router::search_below(std::string_view base, std::string_view path, Search& search) const {
  if (!path.starts_with(base)) return false;
  path.remove_prefix(base.size());
  if (path.empty()) path = "/";
  std::vector<std::string> segments;
  while (path.starts_with('/') && segments.size() < kTemplateSegmentsMax) {
    const std::string_view segment = path.substr(0, path.find('/', 1));
    segments.push_back(percent_decoded(segment.substr(1)));
    path.remove_prefix(segment.size());
  }
  return path.empty() && descend(nodes_.front(), segments, search);
}

// Visits no node twice.
bool Router::descend(const Node& node, std::span<const std::string> segments, Search& search) const {
  if (segments.empty())
    return search.select(node.targets, search.method) ||
           (search.method == "HEAD" && search.select(node.targets, "GET"));
  const auto literal = node.literals.find(segments.front());
  if (literal != node.literals.end() && descend(nodes_[literal->second], segments.subspan(1), search))
    return true;
  const std::size_t count = search.values.size();
  for (const auto& [bytes, branch] : node.patterns) {
    const auto& [pattern, next] = branch;
    if (!match_segment(pattern, segments.front(), search.values)) continue;
    if (descend(nodes_[next], segments.subspan(1), search)) return true;
    search.values.resize(count);
  }
  return false;
}

}  // namespace mesh::model::openapi
