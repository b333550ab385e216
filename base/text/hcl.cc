#include "base/text/hcl.h"

#include <algorithm>
#include <map>

#include "base/ascii.h"
#include "base/text/json.h"

namespace mesh {
namespace {

bool is_hcl_word(char c) { return is_letter(c) || is_digit(c) || c == '_' || c == '-' || c == '.' || c == '+'; }

YamlNode hcl_node(YamlNode::Kind kind, YamlMark mark) {
  YamlNode node;
  node.kind = kind;
  node.from_hcl = true;
  node.mark = mark;
  return node;
}

// A name comes again: lists are joined.
void add_repeated(YamlNode& present, YamlNode value) {
  if (present.kind != YamlNode::Kind::List) {
    YamlNode list = hcl_node(YamlNode::Kind::List, present.mark);
    list.items.push_back(std::move(present));
    present = std::move(list);
  }
  if (value.kind != YamlNode::Kind::List) return present.items.push_back(std::move(value));
  std::move(value.items.begin(), value.items.end(), std::back_inserter(present.items));
}

// Recursive descent. An error leaves the cursor where it was found.
class HclReader {
 public:
  HclReader(std::string_view text, int depth_max) : rest_(text), depth_max_(depth_max) {}

  Result<YamlNode> document() {
    if (rest_.starts_with("\xef\xbb\xbf")) rest_.remove_prefix(3);
    skip_blank();
    if (!rest_.starts_with('{')) return members(0, false);
    MESH_TRY(object, value(0));
    skip_blank();
    return rest_.empty() ? Result<YamlNode>(std::move(object)) : unexpected("the end");
  }

  [[nodiscard]] YamlMark mark() const { return mark_; }

 private:
  Result<YamlNode> members(int depth, bool in_braces) {
    YamlNode map = hcl_node(YamlNode::Kind::Map, mark_);
    std::map<std::string, std::size_t> places;
    for (skip_blank(); in_braces ? !take('}') : !rest_.empty(); skip_blank()) {
      MESH_TRY(entry, member(depth, in_braces ? "a name or }" : "a name"));
      const auto [place, fresh] = places.try_emplace(entry.name, map.entries.size());
      if (fresh) map.entries.push_back(std::move(entry));
      else add_repeated(map.entries[place->second].value, std::move(entry.value));
      skip_blank();
      take(',');
    }
    return map;
  }

  Result<YamlNode::Entry> member(int depth, std::string_view expected) {
    const YamlMark start = mark_;
    if (depth > depth_max_) return too_deep();
    MESH_TRY(name, rest_.starts_with('"') ? quoted() : word(expected));
    skip_blank();
    if (take('=') || take(':') || rest_.starts_with('{')) {
      MESH_TRY(content, value(depth + 1));
      return YamlNode::Entry{std::move(name), start, std::move(content)};
    }
    YamlNode labelled = hcl_node(YamlNode::Kind::Map, mark_);
    MESH_TRY(inner, member(depth + 1, "=, { or a label"));
    labelled.entries.push_back(std::move(inner));
    return YamlNode::Entry{std::move(name), start, std::move(labelled)};
  }

  Result<YamlNode> value(int depth) {
    skip_blank();
    if (depth > depth_max_) return too_deep();
    if (take('{')) return members(depth, true);
    if (take('[')) return items(depth);
    YamlNode node = hcl_node(YamlNode::Kind::Scalar, mark_);
    node.quoted = rest_.starts_with('"') || rest_.starts_with("<<");
    MESH_TRY(text, !node.quoted ? word("a value") : rest_.starts_with('"') ? quoted() : heredoc());
    node.scalar = std::move(text);
    if (node.quoted || node.boolean() || node.real()) return node;
    if (node.scalar == "null") return hcl_node(YamlNode::Kind::Null, node.mark);
    mark_ = node.mark;
    return error(Code::Invalid, "{} is not a valid value: strings must be quoted", node.scalar.substr(0, 64));
  }

  Result<YamlNode> items(int depth) {
    YamlNode list = hcl_node(YamlNode::Kind::List, mark_);
    --list.mark.column;  // the opening bracket
    for (skip_blank(); !take(']'); skip_blank()) {
      MESH_TRY(item, value(depth + 1));
      list.items.push_back(std::move(item));
      skip_blank();
      if (!take(',') && !rest_.starts_with(']')) return unexpected(", or ]");
    }
    return list;
  }

  Result<std::string> word(std::string_view expected) {
    const auto size = static_cast<std::size_t>(std::find_if_not(rest_.begin(), rest_.end(), is_hcl_word) - rest_.begin());
    if (size == 0) return unexpected(expected);
    return std::string(advance(size));
  }

  // Its escapes are those of JSON.
  Result<std::string> quoted() {
    std::size_t end = 1;
    while (end < rest_.size() && rest_[end] != '"' && rest_[end] != '\n') end += rest_[end] == '\\' ? 2 : 1;
    if (end >= rest_.size() || rest_[end] != '"') return error(Code::Invalid, "the string has no closing quote on its line");
    const std::string_view inside = rest_.substr(1, end - 1);
    if (inside.find('\\') == inside.npos) return std::string(advance(end + 1).substr(1, end - 1));
    const auto text = parse_json(rest_.substr(0, end + 1), {.size_max = end + 1});
    if (!text.ok()) return error(Code::Invalid, "invalid escape sequence: double the backslash for a literal one");
    advance(end + 1);
    return std::string(*text->string());
  }

  // <<END, lines, END. With <<-END they lose as many blanks as stand before the last one.
  Result<std::string> heredoc() {
    advance(2);
    const bool indented = take('-');
    MESH_TRY(end, word("a heredoc delimiter"));
    line();
    std::vector<std::string_view> lines;
    while (!rest_.empty()) {
      const std::string_view next = line();
      const std::size_t blanks = std::min(next.find_first_not_of(" \t"), next.size());
      if (next.substr(blanks) != end) {
        lines.push_back(next);
        continue;
      }
      std::string text;
      for (const std::string_view one : lines) text.append(one.substr(indented ? std::min({blanks, one.find_first_not_of(" \t"), one.size()}) : 0)) += '\n';
      return text;
    }
    return error(Code::Invalid, "the heredoc has no closing {} line", end.substr(0, 64));
  }

  // Without its end.
  std::string_view line() {
    std::string_view text = advance(rest_.find('\n'));
    take('\n');
    if (text.ends_with('\r')) text.remove_suffix(1);
    return text;
  }

  void skip_blank() {
    for (;;) {
      advance(rest_.find_first_not_of(" \t\r\n"));
      const std::size_t end = rest_.starts_with("/*") ? rest_.find("*/", 2) : rest_.npos;
      if (end != rest_.npos) advance(end + 2);
      else if (rest_.starts_with('#') || rest_.starts_with("//")) line();
      else return;
    }
  }

  bool take(char c) { return rest_.starts_with(c) && !advance(1).empty(); }

  std::string_view advance(std::size_t bytes) {
    const std::string_view taken = rest_.substr(0, bytes);
    for (const char c : taken) mark_ = c == '\n' ? YamlMark{mark_.line + 1, 1} : YamlMark{mark_.line, mark_.column + 1};
    rest_.remove_prefix(taken.size());
    return taken;
  }

  [[nodiscard]] Error unexpected(std::string_view expected) const {
    if (rest_.empty()) return error(Code::Invalid, "the input ends where {} is expected", expected);
    const bool plain = rest_.front() > ' ' && rest_.front() <= '~';
    return error(Code::Invalid, "{} where {} is expected", plain ? fmt::format("'{}'", rest_.front()) : "an invalid character", expected);
  }

  [[nodiscard]] Error too_deep() const { return error(Code::Invalid, "nested more than {} levels deep", depth_max_); }

  std::string_view rest_;
  const int depth_max_;
  YamlMark mark_{1, 1};
};

}  // namespace

YamlNode parse_hcl(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings, const YamlLimits& limits) {
  HclReader reader(text, limits.depth_max);
  auto root = text.size() <= limits.size_max ? reader.document() : error(Code::Invalid, "the input exceeds {} bytes", limits.size_max);
  if (root.ok()) return std::move(*root);
  findings.push_back({std::string(file), reader.mark(), root.error().message, {}});
  return hcl_node(YamlNode::Kind::Map, {});
}

std::vector<const YamlNode*> blocks_of(const YamlNode& node) {
  if (node.kind != YamlNode::Kind::List) return {&node};
  std::vector<const YamlNode*> blocks;
  for (const YamlNode& item : node.items) blocks.push_back(&item);
  return blocks;
}

}  // namespace mesh
