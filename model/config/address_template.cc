#include "model/config/address_template.h"

#include <algorithm>
#include <optional>
#include <set>

#include "base/text/integer.h"
#include "base/text/json.h"
#include "model/config/address_selectors.h"

namespace mesh::model {
namespace {

constexpr std::string_view kTemplateSpace = " \t\r\n";

// Sources that abbreviate a pipeline.
constexpr std::pair<std::string_view, std::string_view> kDerivedSources[] = {
    {"GetPrivateInterfaces",
     ". | include flags `forwardable|up` | include rfc 6890 | sort default,type,size"},
    {"GetPublicInterfaces", ". | include flags `forwardable|up` | exclude rfc 6890 | sort default,type,size"},
    {"GetPrivateIP", "GetPrivateInterfaces | attr address"},
    {"GetPublicIP", "GetPublicInterfaces | attr address"},
    {"GetPrivateIPs", ". | include flags forwardable | include rfc 6890 | sort type,size | join address ` `"},
    {"GetPublicIPs", ". | exclude rfc 6890 | sort type,size | join address ` `"}};

Result<std::string> take_template_word(std::string_view& text) {
  const char quote = text.front();
  if (quote != '"' && quote != '`') {
    std::string word(text.substr(0, text.find_first_of(" \t\r\n|\"`")));
    text.remove_prefix(word.size());
    return word;
  }
  std::size_t end = 1;
  while (end < text.size() && text[end] != quote) end += quote == '"' && text[end] == '\\' ? 2 : 1;
  if (end >= text.size()) return error(Code::Invalid, "a string has no closing quote");
  const std::string_view literal = text.substr(0, end + 1);
  text.remove_prefix(literal.size());
  if (quote == '`') return std::string(literal.substr(1, end - 1));
  const auto json = parse_json(literal);
  if (!json.ok()) return error(Code::Invalid, "{} has an invalid escape sequence", literal);
  return std::string(json->string().value_or(""));
}

class AddressPipeline {
 public:
  explicit AddressPipeline(std::vector<InterfaceAddress> interfaces) : list_(std::move(interfaces)) {}

  Result<std::string> evaluate(std::string_view text) {
    MESH_TRY_STATUS(run(text));
    if (!output_) return error(Code::Invalid, "the pipeline must end with attr \"address\" or join");
    return *output_;
  }

 private:
  using Words = std::vector<std::string>;

  Status run(std::string_view text) {
    std::vector<Words> calls(1);
    while (!text.empty()) {
      if (text.front() == '|') calls.emplace_back();
      if (text.front() == '|' || kTemplateSpace.find(text.front()) != std::string_view::npos) {
        text.remove_prefix(1);
        continue;
      }
      MESH_TRY(word, take_template_word(text));
      calls.back().push_back(std::move(word));
    }
    for (const Words& call : calls) {
      if (call.empty()) return error(Code::Invalid, "a function name is missing");
      if (output_) return error(Code::Invalid, "{} needs a list of interfaces, but gets text", call[0]);
      MESH_TRY_STATUS(&call == calls.data() ? source(call) : step(call));
    }
    return {};
  }

  Status source(const Words& call) {
    const std::string& name = call[0];
    if (call.size() == 2 && (name == "GetInterfaceIP" || name == "GetInterfaceIPs")) {
      MESH_TRY_STATUS(filter_addresses(list_, "name", call[1], true));
      return run(name.ends_with('s') ? ". | sort type,size | join address ` `"
                                     : ". | include flags forwardable | sort type,size | attr address");
    }
    if (call.size() != 1) return unsupported(call);
    if (name == "." || name == "GetAllInterfaces") return {};
    for (const auto& [derived, pipeline] : kDerivedSources)
      if (name == derived) return run(pipeline);
    if (name != "GetDefaultInterfaces") return unsupported(call);
    std::erase_if(list_, [](const InterfaceAddress& one) { return !one.has_default_route; });
    return {};
  }

  Status step(const Words& call) {
    const auto is = [&call](std::string_view name, std::size_t arguments) {
      return call[0] == name && call.size() == arguments + 1;
    };
    if (is("include", 2) || is("exclude", 2))
      return filter_addresses(list_, call[1], call[2], call[0] == "include");
    if (is("sort", 1)) return sort_addresses(list_, call[1]);
    if (is("limit", 1)) return limit(call[1]);
    if (!is("attr", 1) && !is("join", 2)) return unsupported(call);
    if (call[1] != "address")
      return error(Code::Invalid, R"(the attribute must be "address", not "{}")", call[1]);
    if (is("attr", 1)) MESH_TRY_STATUS(limit("1"));
    std::string text;
    for (const InterfaceAddress& one : list_) text += (text.empty() ? "" : call.back()) + one.address;
    output_ = std::move(text);
    return {};
  }

  Status limit(std::string_view text) {
    const auto count = parse_integer<std::size_t>(text);
    if (!count) return error(Code::Invalid, "limit needs a number, not \"{}\"", text);
    list_.resize(std::min(list_.size(), *count));
    return {};
  }

  static Error unsupported(const Words& call) {
    return error(Code::Invalid,
                 "\"{}\" with {} argument(s) is not supported here; use a Get* source, then include, "
                 "exclude, sort, limit, attr or join",
                 call[0], call.size() - 1);
  }

  std::vector<InterfaceAddress> list_;
  std::optional<std::string> output_;
};

}  // namespace

Result<std::string> expand_address_template(std::string_view text,
                                            const std::vector<InterfaceAddress>& interfaces) {
  if (text.size() > kAddressTemplateBytesMax)
    return error(Code::Invalid, "the template exceeds {} bytes", kAddressTemplateBytesMax);
  std::string out;
  while (is_address_template(text)) {
    const std::size_t open = text.find("{{");
    const std::size_t close = text.find("}}", open);
    if (close == std::string_view::npos) return Error{Code::Invalid, "the template has no closing }}"};
    std::string_view action = text.substr(open + 2, close - open - 2);
    out += text.substr(0, open);
    text.remove_prefix(close + 2);
    if (action.starts_with("- ")) {
      action.remove_prefix(1);
      out.erase(out.find_last_not_of(kTemplateSpace) + 1);
    }
    if (action.ends_with(" -")) {
      action.remove_suffix(1);
      text.remove_prefix(std::min(text.find_first_not_of(kTemplateSpace), text.size()));
    }
    MESH_TRY(result, AddressPipeline(interfaces).evaluate(action));
    out += result;
  }
  return out.append(text);
}

std::vector<std::string> split_addresses(std::string_view text) {
  std::vector<std::string> words;
  std::set<std::string_view> seen;
  while (!text.empty()) {
    std::size_t end = 0;
    while (end < text.size() && kTemplateSpace.find(text[end]) == std::string_view::npos)
      end = text.substr(end).starts_with("{{") ? std::min(text.find("}}", end), text.size()) : end + 1;
    std::string_view word = text.substr(0, end);
    text.remove_prefix(std::min(end + 1, text.size()));
    if (word.starts_with('[') && word.ends_with(']')) word = word.substr(1, word.size() - 2);
    if (!word.empty() && seen.insert(word).second) words.emplace_back(word);
  }
  return words;
}

}  // namespace mesh::model
