#include "model/telemetry/path_template.h"

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <utility>

#include "base/ascii.h"

namespace mesh::model {

namespace {

constexpr std::string_view kId = "{}";
constexpr std::string_view kAny = "{*}";  // one segment
constexpr std::string_view kRest = "*";
constexpr std::size_t kUuidBytes = 36;
constexpr std::size_t kSegmentBytesMax = 64;
// As is_id() has it, but for what needs to look at a segment twice.
constexpr std::string_view kIdRegex = R"((?:[\d-]+|[\da-fA-F-]{8,}|(?:[^/\d]*\d){4}[^/]*|[^/]+@[^/]*))";

// The kinds of character in a segment, as bits. Each request's path is scanned, so this is a table.
constexpr unsigned kPathDigit = 1;
constexpr unsigned kPathHexLetter = 2;
constexpr unsigned kPathDash = 4;
constexpr unsigned kPathAtSign = 8;
constexpr unsigned kPathSemicolon = 16;
constexpr unsigned kPathOther = 32;
constexpr auto kPathCharKinds = [] {
  std::array<std::uint8_t, 256> kinds{};
  kinds.fill(kPathOther);
  for (const char c : std::string_view("0123456789")) kinds[static_cast<unsigned char>(c)] = kPathDigit;
  for (const char c : std::string_view("abcdefABCDEF")) kinds[static_cast<unsigned char>(c)] = kPathHexLetter;
  kinds['-'] = kPathDash;
  kinds['@'] = kPathAtSign;
  kinds[';'] = kPathSemicolon;
  return kinds;
}();

bool is_id(std::string_view segment, unsigned kinds) {
  if ((kinds & kPathAtSign) != 0 && segment.find('@', 1) != segment.npos) return true;
  if ((kinds & kPathDigit) == 0) return false;
  const auto only = [kinds](unsigned allowed) { return (kinds & ~allowed) == 0; };
  const std::size_t size = segment.size();
  if (only(kPathDigit | kPathDash) || (size >= 8 && only(kPathDigit | kPathHexLetter))) return true;
  if (size >= 16 && std::ranges::count_if(segment, is_digit) >= 4) return true;
  return size == kUuidBytes && only(kPathDigit | kPathHexLetter | kPathDash) && std::ranges::count(segment, '-') == 4;
}

// Empty if the segment stays as it is.
std::string_view placeholder_of(std::string_view segment, unsigned kinds) {
  if (segment.size() > kSegmentBytesMax || segment == kRest || segment.starts_with('{') || (kinds & kPathSemicolon) != 0) return kAny;
  return is_id(segment, kinds) ? kId : std::string_view();
}

// The segment from `at` on; `at` is then behind the slash after it, beyond the end if there is none.
std::string_view next_segment(std::string_view path, std::size_t& at) {
  const std::size_t slash = std::min(path.find('/', at), path.size());
  const std::string_view segment = path.substr(at, slash - at);
  at = slash + 1;
  return segment;
}

std::vector<std::string_view> segments_of(std::string_view path) {
  std::vector<std::string_view> out;
  for (std::size_t at = 1; at <= path.size();) out.push_back(next_segment(path, at));
  return out;
}

std::string path_of(const std::vector<std::string_view>& segments) {
  std::string out;
  for (const std::string_view segment : segments) (out += '/').append(segment);
  return out;
}

// The index of the only segment in which two templates differ, if "{*}" could stand for it in both.
std::optional<std::size_t> only_differing_place(std::string_view a, std::string_view b) {
  std::optional<std::size_t> found;
  std::size_t a_at = 1, b_at = 1;
  for (std::size_t place = 0; !found && a_at <= a.size() && b_at <= b.size(); ++place) {
    const std::string_view left = next_segment(a, a_at), right = next_segment(b, b_at);
    if (left == right) continue;
    if (left.empty() || right.empty() || left == kRest || right == kRest) return std::nullopt;
    found = place;
  }
  return found && a.substr(a_at - 1) == b.substr(b_at - 1) ? found : std::nullopt;
}

// The templates that there were, by what has become of them.
class Folding {
 public:
  explicit Folding(const std::vector<std::string>& templates) {
    for (const std::string& one : templates) now_[one].insert(one);
  }

  [[nodiscard]] std::size_t size() const { return now_.size(); }

  // True: there was a place with too many names.
  bool join_crowded() {
    for (std::size_t place = 0; place < kTemplateDepthMax; ++place) {
      std::map<std::string, std::vector<std::string>> groups;
      for (const auto& [path, unused] : now_) {
        std::vector<std::string_view> segments = segments_of(path);
        if (place >= segments.size() || segments[place].empty() || segments[place] == kRest) continue;
        segments[place] = kAny;
        groups[path_of(segments)].push_back(path);
      }
      const std::size_t before = size();
      for (const auto& [to, paths] : groups)
        if (paths.size() > kSegmentsApartMax) turn(paths, to);
      if (size() < before) return true;
    }
    return false;
  }

  // What has more segments ends behind so many.
  void cut(std::size_t depth) {
    std::map<std::string, std::vector<std::string>> groups;
    for (const auto& [path, unused] : now_) {
      std::vector<std::string_view> segments = segments_of(path);
      if (segments.size() <= depth) continue;
      segments.resize(depth);
      segments.push_back(kRest);
      groups[path_of(segments)].push_back(path);
    }
    for (const auto& [to, paths] : groups) turn(paths, to);
  }

  void join_covered() {
    std::map<std::string, std::vector<std::string>> groups;
    for (const auto& [whole, unused] : now_) {
      const std::size_t wildcard = whole.find('*');
      if (wildcard == std::string::npos) continue;
      // A template covers only paths that share the segments before its first wildcard.
      const std::string prefix = whole.substr(0, whole.rfind('/', wildcard) + 1);
      for (auto part = now_.lower_bound(prefix); part != now_.end() && part->first.starts_with(prefix); ++part)
        if (whole != part->first && covers(whole, part->first)) groups[whole].push_back(part->first);
    }
    for (const auto& [to, paths] : groups) turn(paths, to);
  }

  [[nodiscard]] std::map<std::string, std::string> result() const {
    std::map<std::string, std::string> out;
    for (const auto& [to, all] : now_)
      for (const std::string& from : all) out[from] = to;
    return out;
  }

 private:
  void turn(const std::vector<std::string>& paths, const std::string& to) {
    std::set<std::string> all;
    for (const std::string& path : paths) {
      const auto at = now_.find(path);
      if (at == now_.end()) continue;  // it has become another one already
      all.merge(at->second);
      now_.erase(at);
    }
    if (!all.empty()) now_[to].merge(all);
  }

  std::map<std::string, std::set<std::string>> now_;
};

std::string regex_of(std::string_view path_template) {
  std::string out;
  for (const std::string_view segment : segments_of(path_template)) {
    out += '/';
    if (segment == kId) out += kIdRegex;
    else if (segment == kAny) out += "[^/]+";
    else if (segment == kRest) out += ".*";
    else
      for (const char c : segment) {
        if (std::string_view(R"(\.+*?()|[]{}^$)").find(c) != std::string_view::npos) out += '\\';
        out += c;
      }
  }
  return out;
}

}  // namespace

void append_path_template(std::string& out, std::string_view path) {
  std::array<char, kTemplateBytesMax> text;
  std::size_t size = 0, depth = 0;
  for (std::size_t at = 1; at <= path.size(); ++at) {
    const std::size_t begin = at;
    unsigned kinds = 0;
    for (; at < path.size() && path[at] != '/'; ++at) kinds |= kPathCharKinds[static_cast<unsigned char>(path[at])];
    std::string_view segment = path.substr(begin, at - begin);
    if (const std::string_view placeholder = placeholder_of(segment, kinds); !placeholder.empty()) segment = placeholder;
    if (++depth > kTemplateDepthMax || size + segment.size() + 1 > text.size()) {
      (out.append(text.data(), size) += '/').append(kRest);
      return;
    }
    text[size++] = '/';
    size += segment.copy(text.data() + size, segment.size());
  }
  out.append(text.data(), size);
}

bool covers(std::string_view whole, std::string_view part) {
  std::size_t at = 1, part_at = 1;
  while (at <= whole.size() && part_at <= part.size()) {
    const std::string_view wanted = next_segment(whole, at);
    if (wanted == kRest) return true;
    const std::string_view segment = next_segment(part, part_at);
    if (wanted != segment && (wanted != kAny || segment.empty() || segment == kRest)) return false;
  }
  return at > whole.size() && part_at > part.size();
}

std::map<std::string, std::string> fold_paths(const std::vector<std::string>& templates, std::size_t max) {
  Folding all(templates);
  while (all.join_crowded()) {}
  all.join_covered();
  for (std::size_t depth = kTemplateDepthMax; depth-- > 0 && all.size() > max;) {
    all.cut(depth);
    all.join_covered();
  }
  return all.result();
}

bool needs_folding(const std::vector<std::string_view>& templates, std::string_view added) {
  if (templates.size() > kTemplatesMax) return true;
  const auto is_covered = [added](std::string_view other) { return other != added && covers(added, other); };
  if (added.find('*') != added.npos && std::ranges::any_of(templates, is_covered)) return true;
  if (templates.size() <= kSegmentsApartMax) return false;
  std::array<std::size_t, kTemplateDepthMax> siblings{};
  return std::ranges::any_of(templates, [&](std::string_view other) {
    const auto place = only_differing_place(added, other);
    return place && *place < siblings.size() && ++siblings[*place] == kSegmentsApartMax;
  });
}

HttpMatch match_of(std::string_view path_template) {
  HttpMatch match;
  const bool prefix = path_template.ends_with("/*");
  if (path_template.find('{') != path_template.npos) match.path_regex = regex_of(path_template);
  else if (prefix) match.path_prefix = path_template.substr(0, path_template.size() - kRest.size());
  else match.path_exact = path_template;
  return match;
}

std::vector<std::string> sample_paths(std::string_view path_template) {
  std::vector<std::string> out;
  constexpr std::string_view kUuid = "6f1c0a52-7d1e-4b8a-9a53-2f5d3f0c9e71";
  constexpr std::pair<std::string_view, std::string_view> kSamples[] = {{"1", "name"}, {kUuid, kUuid}, {"5f3e9a0b7c", "7"}};
  for (const auto& [id, any] : kSamples) {
    std::vector<std::string_view> segments = segments_of(path_template);
    for (std::string_view& segment : segments) segment = segment == kId ? id : segment == kAny || segment == kRest ? any : segment;
    std::string path = path_of(segments);
    if (out.empty() || path != out.back()) out.push_back(std::move(path));
  }
  return out;
}

}  // namespace mesh::model
