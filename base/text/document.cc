#include "base/text/document.h"

#include <algorithm>
#include <map>
#include <optional>

#include "base/ascii.h"
#include "base/text/encoding.h"
#include "base/text/hcl.h"
#include "base/text/scan.h"

namespace mesh {
namespace {

constexpr std::pair<std::string_view, std::string_view> kLookalikes[] = {
    {"\u00a0", "a no-break space; use a plain space"},
    {"\u202f", "a no-break space; use a plain space"},
    {"\u3000", "a full-width space; use a plain space"},
    {"\u200b", "a zero-width space; remove it"},
    {"\ufeff", "a byte order mark; remove it"},
    {"\u201c", "typographic quotes; use plain quotes"},
    {"\u2018", "typographic quotes; use plain quotes"},
    {"```", "a Markdown code fence; remove it"},
    {"\u2013", "an en dash; use a hyphen"},
    {"\uff1a", "a full-width colon; use a plain colon"}};

// The text from the first character that is not whitespace or part of a # comment.
std::string_view first_statement(std::string_view text) {
  for (;; take_until(text, '\n')) {
    text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n"), text.size()));
    if (!text.starts_with('#')) return text;
  }
}

// yaml-cpp rejects JSON with comments or surrogate pairs. The HCL parser reads both.
std::optional<YamlNode> reread_as_json(std::string_view text, const std::vector<YamlFinding>& errors) {
  const auto is_duplicate = [](const YamlFinding& one) { return one.cause == ErrorCause::DuplicateKey; };
  if (errors.empty() || !first_statement(text).starts_with('{') || std::ranges::any_of(errors, is_duplicate))
    return std::nullopt;
  std::vector<YamlFinding> findings;
  YamlNode root = parse_hcl(text, {}, findings);
  return findings.empty() ? std::optional(std::move(root)) : std::nullopt;
}

// The parser notices a tab on its line or on the one after it.
void explain_tabs(std::string_view text, YamlFinding& finding) {
  if (first_statement(text).starts_with('{') || !finding.hint.empty()) return;
  for (int number = 1; number <= finding.mark.line; ++number) {
    const std::string_view line = take_until(text, '\n');
    const bool has_tab = line.find('\t') < line.find_first_not_of(" \t");
    if (has_tab && number + 1 >= finding.mark.line)
      finding.hint = fmt::format("line {} is indented with a tab; YAML requires spaces", number);
  }
}

}  // namespace

bool looks_like_hcl(std::string_view bytes) {
  const std::string text = decode_text(bytes);
  std::string_view rest = first_statement(text);
  if (rest.starts_with("//") || rest.starts_with("/*")) return true;
  const std::size_t size = rest.size();
  while (!rest.empty() && (is_letter(rest[0]) || is_digit(rest[0]) || rest[0] == '_' || rest[0] == '"'))
    rest.remove_prefix(1);
  return rest.size() < size && first_statement(rest).find_first_of("={\"") == 0;
}

bool looks_like_json(std::string_view bytes) {
  const std::string text = decode_text(bytes);
  std::string_view rest = first_statement(text);
  if (rest.starts_with('[')) rest = first_statement(rest.substr(1));
  return rest.starts_with('{') && first_statement(rest.substr(1)).starts_with('"');
}

YamlNode parse_hcl_document(std::string_view bytes, std::string_view file,
                            std::vector<YamlFinding>& findings) {
  const std::string text = decode_text(bytes);
  const std::size_t before = findings.size();
  YamlNode root = parse_hcl(text, file, findings);
  if (findings.size() > before && text.find('\0') != std::string::npos)
    findings.back().hint = "save the file as UTF-8";
  explain_lookalikes(text, file, findings);
  return root;
}

std::vector<YamlNode> parse_documents(std::string_view bytes, std::string_view file,
                                      std::vector<YamlFinding>& findings) {
  if (looks_like_hcl(bytes)) return {parse_hcl_document(bytes, file, findings)};
  const std::string text = decode_text(bytes);
  std::vector<YamlFinding> errors;
  std::vector<YamlNode> documents = parse_yaml_documents(text, file, errors);
  if (auto root = reread_as_json(text, errors)) return {std::move(*root)};
  if (!errors.empty()) explain_tabs(text, errors.back());
  explain_lookalikes(text, file, errors);
  findings.insert(findings.end(), errors.begin(), errors.end());
  std::erase_if(documents, [](const YamlNode& one) { return one.kind == YamlNode::Kind::Null; });
  return documents;
}

YamlNode parse_document(std::string_view bytes, std::string_view file, std::vector<YamlFinding>& findings) {
  std::vector<YamlNode> documents = parse_documents(bytes, file, findings);
  if (documents.size() > 1)
    findings.push_back(
        {std::string(file), documents[1].mark, "more than one document", "remove what follows ---"});
  return documents.empty() ? YamlNode() : std::move(documents.front());
}

void explain_lookalikes(std::string_view bytes, std::string_view file, std::vector<YamlFinding>& findings) {
  if (findings.empty()) return;
  const std::string text = decode_text(bytes);
  std::map<int, std::string_view> hints;
  std::string_view rest = text;
  for (int number = 1; !rest.empty(); ++number) {
    const std::string_view line = take_until(rest, '\n');
    for (const auto& [character, hint] : kLookalikes)
      if (line.find(character) < line.find(" #")) hints.emplace(number, hint);
  }
  for (YamlFinding& finding : findings) {
    // A key whose colon is not followed by a plain space runs on into the next line.
    const auto hint = hints.lower_bound(finding.mark.line - (finding.hint.empty() ? 1 : 0));
    if (finding.file == file && hint != hints.end() && hint->first <= finding.mark.line)
      finding.hint = fmt::format("line {} contains {}", hint->first, hint->second);
  }
}

}  // namespace mesh
