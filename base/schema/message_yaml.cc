#include "base/schema/message_yaml.h"

#include "base/schema/message_tree.h"
#include "base/text/json.h"

namespace mesh {
namespace {

class YamlView {
 public:
  using Mark = YamlMark;
  static constexpr bool kNumbersAreNanoseconds = false;  // "interval: 5" more likely means seconds

  explicit YamlView(const YamlNode& node) : node_(&node) {}

  [[nodiscard]] Mark mark() const { return node_->mark; }
  [[nodiscard]] Mark name_mark(std::size_t i) const { return node_->entries[i].mark; }
  [[nodiscard]] bool is_null() const { return node_->kind == YamlNode::Kind::Null; }
  [[nodiscard]] bool is_list() const { return node_->kind == YamlNode::Kind::List; }
  [[nodiscard]] bool is_map() const { return node_->kind == YamlNode::Kind::Map; }
  [[nodiscard]] std::string describe() const { return node_->describe(); }
  [[nodiscard]] std::size_t size() const { return is_list() ? node_->items.size() : node_->entries.size(); }
  [[nodiscard]] YamlView item(std::size_t i) const { return YamlView(node_->items[i]); }
  [[nodiscard]] std::string_view name(std::size_t i) const { return node_->entries[i].name; }
  [[nodiscard]] YamlView value(std::size_t i) const { return YamlView(node_->entries[i].value); }
  // The field's type says what is meant, so quotes do not matter and YAML 1.1's booleans are unambiguous.
  [[nodiscard]] YamlNode typed() const {
    YamlNode plain;
    plain.kind = node_->kind;
    plain.scalar = node_->scalar;
    if (plain.scalar.size() > 2 && plain.scalar.ends_with(".0") && plain.real()) plain.scalar.resize(plain.scalar.size() - 2);
    if (same_spelling(plain.scalar, "yes") || same_spelling(plain.scalar, "on")) plain.scalar = "true";
    if (same_spelling(plain.scalar, "no") || same_spelling(plain.scalar, "off")) plain.scalar = "false";
    return plain;
  }
  [[nodiscard]] auto boolean() const { return node_->boolean(); }
  [[nodiscard]] auto integer() const { return node_->integer(); }
  [[nodiscard]] auto unsigned_integer() const { return node_->unsigned_integer(); }
  [[nodiscard]] auto real() const { return node_->real(); }
  // A scalar without quotes is text too where text is wanted: `tags: [1.10]` keeps its zero.
  [[nodiscard]] std::optional<std::string_view> text() const {
    return node_->kind == YamlNode::Kind::Scalar ? std::optional<std::string_view>(node_->scalar) : std::nullopt;
  }

 private:
  const YamlNode* node_;
};

void join_blocks(YamlNode& node) {
  const auto is_block = [](const YamlNode& item) { return item.kind == YamlNode::Kind::Map; };
  if (node.items.empty() || !std::ranges::all_of(node.items, is_block)) return;
  node.kind = YamlNode::Kind::Map;
  for (YamlNode& block : std::exchange(node.items, {})) std::ranges::move(block.entries, std::back_inserter(node.entries));
}

// HCL does not distinguish a block from a list of blocks, so the shape of each field decides.
void shape_blocks(YamlNode& node, const MessageTable& table) {
  join_blocks(node);
  for (YamlNode::Entry& entry : node.entries) {
    const FieldRow* row = row_named(table, entry.name);
    if (row == nullptr) continue;
    YamlNode& value = entry.value;
    if (row->shape == FieldShape::Map) join_blocks(value);
    if (row->kind != FieldKind::Message) continue;
    const MessageTable& inner = row->element->message();
    if (row->shape == FieldShape::List && value.kind == YamlNode::Kind::Map) {
      YamlNode block = std::exchange(value, {});
      value.kind = YamlNode::Kind::List;
      value.items.push_back(std::move(block));
    }
    if (row->shape == FieldShape::List) {
      for (YamlNode& item : value.items) shape_blocks(item, inner);
    } else if (row->shape == FieldShape::Map) {
      for (YamlNode::Entry& pair : value.entries) shape_blocks(pair.value, inner);
    } else {
      shape_blocks(value, inner);
    }
  }
}

// `table` describes the messages in `value`, if there are any. `is_map`: the members of `value` are not fields.
YamlNode yaml_tree_of(const JsonValue& value, const MessageTable* table, bool is_map) {
  YamlNode node;
  node.kind = value.is_object() ? YamlNode::Kind::Map : value.is_list() ? YamlNode::Kind::List : YamlNode::Kind::Scalar;
  for (const auto& [name, member] : value.members()) {
    if (member.is_null()) continue;
    const FieldRow* row = is_map || table == nullptr ? nullptr : row_named(*table, name);
    if (row == nullptr) {
      node.entries.push_back({name, {}, yaml_tree_of(member, is_map ? table : nullptr, false)});
      continue;
    }
    const MessageTable* inner = row->kind == FieldKind::Message ? &row->element->message() : nullptr;
    node.entries.push_back({to_snake(name), {}, yaml_tree_of(member, inner, row->shape == FieldShape::Map)});
  }
  for (const JsonValue& item : value.items()) node.items.push_back(yaml_tree_of(item, table, false));
  node.quoted = value.is_string();
  if (node.kind == YamlNode::Kind::Scalar) node.scalar = node.quoted ? std::string(value.string().value_or("")) : json_text(value);
  return node;
}

JsonValue json_tree_of(const YamlNode& node) {
  JsonMembers members;
  for (const YamlNode::Entry& entry : node.entries) members.emplace_back(entry.name, json_tree_of(entry.value));
  if (node.kind == YamlNode::Kind::Map) return JsonValue(std::move(members));
  JsonList items;
  for (const YamlNode& item : node.items) items.push_back(json_tree_of(item));
  if (node.kind == YamlNode::Kind::List) return JsonValue(std::move(items));
  if (const auto flag = node.boolean()) return JsonValue(*flag);
  if (const auto integer = node.integer()) return JsonValue(*integer);
  if (const auto real = node.real()) return JsonValue(*real);
  return node.kind == YamlNode::Kind::Null ? JsonValue() : JsonValue(node.scalar);
}

}  // namespace

YamlNode yaml_from_json(const JsonValue& json, const MessageTable& table) { return yaml_tree_of(json, &table, false); }

JsonValue json_from_yaml(YamlNode node, const MessageTable& table) {
  if (node.from_hcl) shape_blocks(node, table);
  return json_tree_of(node);
}

void read_yaml_message(const YamlNode& node, std::string_view file, const MessageTable& table, void* message,
                       std::vector<YamlFinding>& findings, const FromYamlOptions& options) {
  std::vector<TreeFault<YamlMark>> faults;
  YamlNode shaped = node.from_hcl ? node : YamlNode();
  shape_blocks(shaped, table);
  TreeReader<YamlView> reader({.strict = true, .snake_case = true, .allow_idle = options.allow_idle, .may_ignore = options.may_ignore, .replacement = options.replacement, .consul_blanks = options.consul_blanks, .from_file = true}, faults);
  reader.message(table, message, YamlView(node.from_hcl ? shaped : node));
  if (options.ignored != nullptr)
    for (const auto& field : reader.ignored())
      options.ignored->push_back(YamlFinding{std::string(file), field.mark, field.path + " has no effect", {}}.to_string());
  for (TreeFault<YamlMark>& fault : faults) {
    std::string text = fault.path.empty() ? std::move(fault.message) : fault.path + ": " + fault.message;
    findings.push_back({std::string(file), fault.mark, std::move(text), std::move(fault.hint), fault.cause, std::move(fault.path)});
  }
}

}  // namespace mesh
