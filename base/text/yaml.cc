#include "base/text/yaml.h"

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/exceptions.h>
#include <yaml-cpp/mark.h>
#include <yaml-cpp/parser.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <sstream>
#include <string>
#include <unordered_set>

#include "base/check.h"
#include "base/text/utf8.h"

namespace mesh {
namespace {

constexpr std::size_t kDescribedScalarMax = 40;  // bytes of a value shown in a message

YamlMark mark_of(const YAML::Mark& mark) { return {mark.line + 1, mark.column + 1}; }

template <class Number>
std::optional<Number> whole(std::string_view text) {
  if (text.starts_with('+')) text.remove_prefix(1);
  Number value{};
  const auto [end, fault] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (fault != std::errc{} || end != text.data() + text.size() || text.empty()) return std::nullopt;
  return value;
}

// Whether the quoted scalar at the front of `text` has its closing quote; true for all else. yaml-cpp 0.7 takes a text
// that ends in a line break for the end of a scalar, so a forgotten quote would swallow the rest of a file.
bool is_closed(std::string_view text) {
  while (text.starts_with('&') || text.starts_with('!'))  // an anchor or a tag
    text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n", text.find_first_of(" \t\r\n")), text.size()));
  if (!text.starts_with('"') && !text.starts_with('\'')) return true;
  const char quote = text.front();
  for (std::size_t i = 1; i < text.size(); ++i) {
    const bool escape = quote == '"' ? text[i] == '\\' : text.substr(i).starts_with("''");
    if (escape) {
      ++i;
    } else if (text[i] == quote) {
      return true;
    }
  }
  return false;
}

// Builds the tree from yaml-cpp's events; the names of the handlers are its own. What cannot be used becomes a finding
// and a Null, so the reading goes on.
class YamlTreeBuilder final : public YAML::EventHandler {
 public:
  YamlTreeBuilder(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings,
              const YamlLimits& limits)
      : text_(text), file_(file), findings_(findings), depth_max_(static_cast<std::size_t>(limits.depth_max)) {}

  void OnDocumentStart(const YAML::Mark&) override { anchors_.clear(); }
  void OnDocumentEnd() override {}

  void OnNull(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    YamlNode node;
    node.mark = mark_of(mark);
    remember(anchor, node);
    put(std::move(node));
  }

  void OnAlias(const YAML::Mark& mark, YAML::anchor_t anchor) override {
    const auto found = anchors_.find(anchor);
    if (found != anchors_.end() && may_copy(found->second, open_.size(), mark_of(mark))) return put(found->second);
    if (!expansion_failed_) finding(mark_of(mark), "an alias cannot refer to a value that contains it");
    OnNull(mark, YAML::NullAnchor);
  }

  void OnScalar(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                const std::string& value) override {
    refuse_tag(mark, tag);
    if (!is_utf8(value)) finding(mark_of(mark), "text is not UTF-8");
    if (tag != "?" && !is_closed(text_.substr(std::min(static_cast<std::size_t>(mark.pos), text_.size())))) {
      finding(mark_of(mark), "the quote is never closed");
    }
    YamlNode node;
    node.kind = YamlNode::Kind::Scalar;
    node.quoted = tag == "!" || tag == "tag:yaml.org,2002:str";
    node.mark = mark_of(mark);
    node.scalar = value;
    remember(anchor, node);
    put(std::move(node));
  }

  void OnSequenceStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                       YAML::EmitterStyle::value) override {
    open(mark, tag, anchor, YamlNode::Kind::List);
  }
  void OnMapStart(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor,
                  YAML::EmitterStyle::value) override {
    open(mark, tag, anchor, YamlNode::Kind::Map);
  }
  void OnSequenceEnd() override { close(); }
  void OnMapEnd() override { close(); }

  void finding(YamlMark mark, std::string message, std::string hint = {}, ErrorCause cause = {}) {
    findings_.push_back({std::string(file_), mark, std::move(message), std::move(hint), cause});
  }
  YamlNode take() { return std::exchange(root_, {}); }

 private:
  struct Open {
    YamlNode node;
    bool has_name = false;  // of a map: the next value belongs to `name`
    std::string name;
    YamlMark name_mark;
    std::unordered_set<std::string> names;
    YAML::anchor_t anchor = YAML::NullAnchor;
    std::size_t anchors_before_value = 0;
    bool is_merge_key = false;
    std::vector<YamlNode> merged;
  };

  void remember(YAML::anchor_t anchor, const YamlNode& node) {
    if (anchor != YAML::NullAnchor && may_copy(node, 0, node.mark)) anchors_[anchor] = node;
  }

  bool may_copy(const YamlNode& node, std::size_t depth, YamlMark mark) {
    if (expansion_failed_) return false;
    expansion_failed_ = !count_copy(node, depth);
    if (expansion_failed_)
      finding(mark, fmt::format("aliases expand to more than {} MiB or {} levels", kYamlExpansionBytesMax >> 20, depth_max_));
    return !expansion_failed_;
  }

  bool count_copy(const YamlNode& node, std::size_t depth) {
    copied_bytes_ += sizeof(YamlNode::Entry) + node.scalar.size();
    for (const YamlNode::Entry& entry : node.entries) {
      copied_bytes_ += entry.name.size();
      if (!count_copy(entry.value, depth + 1)) return false;
    }
    for (const YamlNode& item : node.items)
      if (!count_copy(item, depth + 1)) return false;
    return copied_bytes_ <= kYamlExpansionBytesMax && depth <= depth_max_;
  }

  // A map's own keys win over merged ones, and earlier maps over later ones.
  void merge_into(Open& map, YamlNode& source) {
    for (YamlNode& item : source.items) merge_into(map, item);
    if (source.kind != YamlNode::Kind::Map && source.kind != YamlNode::Kind::List && !expansion_failed_)
      finding(source.mark, "<< needs a map or a list of maps, not " + source.describe());
    for (YamlNode::Entry& entry : source.entries)
      if (map.names.insert(entry.name).second) map.node.entries.push_back(std::move(entry));
  }

  // yaml-cpp gives "?" to plain and "!" to quoted scalars without a tag of their own.
  void refuse_tag(const YAML::Mark& mark, const std::string& tag) {
    for (const std::string_view type : {":str", ":int", ":float", ":bool", ":map", ":seq"})
      if (tag.starts_with("tag:yaml.org,2002") && tag.ends_with(type)) return;
    if (!tag.empty() && tag != "?" && tag != "!") finding(mark_of(mark), "tags are not supported: " + tag);
  }

  void open(const YAML::Mark& mark, const std::string& tag, YAML::anchor_t anchor, YamlNode::Kind kind) {
    if (open_.size() >= depth_max_) {
      if (too_deep_++ == 0) finding(mark_of(mark), fmt::format("nested more than {} levels deep", depth_max_));
      return;
    }
    refuse_tag(mark, tag);
    Open& opened = open_.emplace_back();
    opened.anchor = anchor;
    opened.node.kind = kind;
    opened.node.mark = mark_of(mark);
  }

  void close() {
    if (too_deep_ > 0) {
      --too_deep_;
      return;
    }
    for (YamlNode& source : open_.back().merged) merge_into(open_.back(), source);
    YamlNode node = std::move(open_.back().node);
    remember(open_.back().anchor, node);
    open_.pop_back();
    put(std::move(node));
  }

  void put(YamlNode node) {
    if (too_deep_ > 0) return;
    if (open_.empty()) {
      root_ = std::move(node);
      return;
    }
    Open& parent = open_.back();
    if (parent.node.kind == YamlNode::Kind::List) {
      parent.node.items.push_back(std::move(node));
    } else if (parent.has_name) {
      parent.has_name = false;
      put_entry(parent, std::move(node));
    } else {
      if (node.kind != YamlNode::Kind::Scalar) finding(node.mark, "a name is expected, not " + node.describe());
      parent.has_name = true;
      parent.name = node.scalar;
      parent.is_merge_key = node.scalar == "<<" && !node.quoted;
      parent.anchors_before_value = anchors_.size();
      parent.name_mark = node.mark;
    }
  }

  void put_entry(Open& parent, YamlNode value) {
    if (parent.is_merge_key) return parent.merged.push_back(std::move(value));
    // As in Docker Compose, a top-level x-NAME key exists only to hold anchors.
    if (open_.size() == 1 && parent.name.starts_with("x-") && anchors_.size() > parent.anchors_before_value) return;
    if (!parent.names.insert(parent.name).second) {
      finding(parent.name_mark, fmt::format("{} is given twice", parent.name), "keep one of them", ErrorCause::DuplicateKey);
      return;
    }
    if (value.kind == YamlNode::Kind::Null) value.mark = parent.name_mark;  // yaml-cpp gives the next token's
    parent.node.entries.push_back({std::move(parent.name), parent.name_mark, std::move(value)});
  }

  std::string_view text_;
  std::string_view file_;
  std::vector<YamlFinding>& findings_;
  std::size_t depth_max_;
  std::size_t too_deep_ = 0;  // open lists and maps beyond the limit
  std::vector<Open> open_;
  std::map<YAML::anchor_t, YamlNode> anchors_;
  std::size_t copied_bytes_ = 0;
  bool expansion_failed_ = false;
  YamlNode root_;
};

// yaml-cpp reports faults by exceptions; none leaves here.
// One document more than `documents_max` at most: yaml-cpp may find the same one for ever.
std::vector<YamlNode> read_documents(std::string_view text, YamlTreeBuilder& builder, std::size_t documents_max) {
  std::vector<YamlNode> documents;
  try {
    std::istringstream stream{std::string(text)};
    YAML::Parser parser(stream);
    while (documents.size() <= documents_max && parser.HandleNextDocument(builder)) documents.push_back(builder.take());
  } catch (const YAML::Exception& fault) {
    builder.finding(mark_of(fault.mark), fault.msg);
  } catch (const std::exception& fault) {
    builder.finding({}, fault.what());
  }
  return documents;
}

std::vector<YamlNode> read_text(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings, const YamlLimits& limits,
                                std::size_t documents_max) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);  // byte order mark
  YamlTreeBuilder builder(text, file, findings, limits);
  if (text.size() > limits.size_max) {
    builder.finding({}, fmt::format("{} bytes exceed the limit of {}", text.size(), limits.size_max));
    return {};
  }
  if (!is_utf8(text) || text.find('\0') != std::string_view::npos) {
    builder.finding({}, "the input is not UTF-8, or contains a NUL byte");
    return {};
  }
  return read_documents(text, builder, documents_max);
}

}  // namespace

std::string YamlFinding::to_string() const {
  std::string text = file;
  if (mark.line > 0) text += fmt::format(":{}:{}", mark.line, mark.column);
  text += ": " + message;
  if (!hint.empty()) text += " (" + hint + ")";
  return text;
}

Error findings_error(const std::vector<YamlFinding>& findings) {
  CHECK(!findings.empty(), "an error of no findings");
  std::string text;
  ErrorCause cause = findings.front().cause;
  for (const YamlFinding& finding : findings) {
    if (finding.cause == ErrorCause::InvalidDuration) cause = finding.cause;  // the API words it as Consul does
    if (!text.empty()) text += '\n';
    text += finding.to_string();
  }
  return Error(Code::Invalid, std::move(text)).because(cause);
}

std::optional<bool> YamlNode::boolean() const {
  if (kind != Kind::Scalar || quoted) return std::nullopt;
  if (scalar == "true" || scalar == "True" || scalar == "TRUE") return true;
  if (scalar == "false" || scalar == "False" || scalar == "FALSE") return false;
  return std::nullopt;
}

std::optional<std::int64_t> YamlNode::integer() const {
  return kind == Kind::Scalar && !quoted ? whole<std::int64_t>(scalar) : std::nullopt;
}

std::optional<std::uint64_t> YamlNode::unsigned_integer() const {
  return kind == Kind::Scalar && !quoted ? whole<std::uint64_t>(scalar) : std::nullopt;
}

std::optional<double> YamlNode::real() const {
  return kind == Kind::Scalar && !quoted ? whole<double>(scalar) : std::nullopt;
}

const YamlNode* YamlNode::find(std::string_view name) const {
  for (const Entry& entry : entries) {
    if (entry.name == name) return &entry.value;
  }
  return nullptr;
}

std::string YamlNode::describe() const {
  switch (kind) {
    case Kind::Null: return "nothing";
    case Kind::List: return "a list";
    case Kind::Map: return "a map";
    case Kind::Scalar: break;
  }
  const bool cut = scalar.size() > kDescribedScalarMax;
  const std::string shown = cut ? scalar.substr(0, kDescribedScalarMax) + "..." : scalar;
  return quoted ? "text \"" + shown + "\"" : "\"" + shown + "\"";
}

YamlNode parse_yaml(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings,
                    const YamlLimits& limits) {
  std::vector<YamlNode> documents = read_text(text, file, findings, limits, 1);
  if (documents.size() > 1) findings.push_back({std::string(file), {}, "more than one document", "remove what follows ---"});
  return documents.empty() ? YamlNode() : std::move(documents.front());
}

std::vector<YamlNode> parse_yaml_documents(std::string_view text, std::string_view file, std::vector<YamlFinding>& findings,
                                           const YamlLimits& limits) {
  std::vector<YamlNode> documents = read_text(text, file, findings, limits, limits.documents_max);
  if (documents.size() > limits.documents_max)
    findings.push_back({std::string(file), {}, fmt::format("more than {} documents", limits.documents_max), "combine them into a list"});
  return documents;
}

}  // namespace mesh
