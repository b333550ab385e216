#include "base/text/hcl.h"

#include "tests/test.h"

namespace mesh::hcl_test {

std::string shown(const YamlNode& node) {
  if (node.kind == YamlNode::Kind::Null) return "null";
  if (node.kind == YamlNode::Kind::Scalar) return node.quoted ? "'" + node.scalar + "'" : node.scalar;
  std::string text;
  for (const YamlNode& item : node.items) text += (text.empty() ? "" : " ") + shown(item);
  for (const YamlNode::Entry& entry : node.entries) text += (text.empty() ? "" : " ") + entry.name + "=" + shown(entry.value);
  return node.kind == YamlNode::Kind::List ? "[" + text + "]" : "{" + text + "}";
}

std::string read(std::string_view text) {
  std::vector<YamlFinding> findings;
  const YamlNode root = parse_hcl(text, "f", findings);
  return findings.empty() ? shown(root) : findings.front().to_string();
}

TEST_CASE("HCL and JSON give one tree") {
  const std::pair<const char*, const char*> cases[] = {
      {"", "{}"},
      {"\xef\xbb\xbf" "a = 1\r\nb = true # c\n// d\n/* e\n */ c = \"x\\n\\u0041\", d = -1.5", "{a=1 b=true c='x\nA' d=-1.5}"},
      {"ports { http = 1 }\nlist = [\"a\", \"b\",]", "{ports={http=1} list=['a' 'b']}"},
      {R"(key "a" { policy = "read" } key "" { policy = "deny" })", "{key=[{a={policy='read'}} {={policy='deny'}}]}"},
      {"s = [{a = 1}]\ns = [{a = 2}]\ns { a = 3 }", "{s=[{a=1} {a=2} {a=3}]}"},
      {R"({"a": {"b": [1, null]}, "c": "${d}"})", "{a={b=[1 null]} c='${d}'}"},
      {"a = <<E\n x\nE\nb = <<-E\n   y\n    z\n   E\n", "{a=' x\n' b='y\n z\n'}"},
  };
  for (const auto& [text, tree] : cases) EXPECT_EQ(read(text), tree);
}

TEST_CASE("a fault of HCL is told with its place") {
  const std::pair<std::string, const char*> cases[] = {
      {"a = b", "f:1:5: b is not a valid value: strings must be quoted"},
      {"a {\n b = 1", "f:2:7: the input ends where a name or } is expected"},
      {"a = \"x\nb = 1", "f:1:5: the string has no closing quote on its line"},
      {"a = \"c:\\dir\"", "f:1:5: invalid escape sequence: double the backslash for a literal one"},
      {"a = [1 2]", "f:1:8: '2' where , or ] is expected"},
      {"a = <<E\nx", "f:2:2: the heredoc has no closing E line"},
      {"{} x", "f:1:4: 'x' where the end is expected"},
      {"/* a", "f:1:1: '/' where a name is expected"},
      {"a = " + std::string(100'000, '['), "f:1:37: nested more than 32 levels deep"},
  };
  for (const auto& [text, fault] : cases) EXPECT_EQ(read(text), fault);
}

}  // namespace mesh::hcl_test
