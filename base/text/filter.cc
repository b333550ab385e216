#include "base/text/filter.h"

#include <algorithm>
#include <span>
#include <string>
#include <vector>

#include "base/text/regex.h"

namespace mesh {
namespace {

using Predicate = std::function<bool(const JsonValue&)>;

constexpr std::size_t kSmallRegexSize = 32;  // costs about what it does to write the text
constexpr std::string_view kSpaces = " \t\r\n";
constexpr std::string_view kNameBytes = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-/";

bool equals(const JsonValue& value, std::string_view text) {
  if (const auto own = value.string()) return *own == text;
  if (value.is_null() || value.is_list() || value.is_object()) return false;
  return json_text(value) == text;
}

bool contains(const JsonValue& value, std::string_view text) {
  if (const auto own = value.string()) return own->find(text) != own->npos;
  const JsonList& items = value.items();
  return value.find(text) != nullptr || std::any_of(items.begin(), items.end(), [&](const JsonValue& item) { return equals(item, text); });
}

bool is_empty(const JsonValue& value) {
  if (const auto own = value.string()) return own->empty();
  return value.is_null() || (value.is_list() && value.items().empty()) || (value.is_object() && value.members().empty());
}

bool holds_at(const JsonValue& value, std::span<const std::string> path, const Predicate& test) {
  if (path.empty()) return test(value);
  if (value.is_list()) {
    return std::any_of(value.items().begin(), value.items().end(), [&](const JsonValue& item) { return holds_at(item, path, test); });
  }
  const JsonValue* next = value.find(path.front());
  return next != nullptr ? holds_at(*next, path.subspan(1), test) : test(JsonValue());
}

Predicate opposite(Predicate test) {
  return [test = std::move(test)](const JsonValue& value) { return !test(value); };
}

enum class Test { Equals, Contains, In, Matches, IsEmpty };

struct Operator {
  Test test;
  bool negated;
};

// Which of both it is, selector or value, only the operator tells.
struct Operand {
  std::string_view begin;         // the expression from here on
  std::string text;               // as a value
  std::vector<std::string> path;  // as a selector; empty: it can be none
};

// Recursive descent: each method takes what it is named after from the front of rest_.
class Parser {
 public:
  Parser(std::string_view expression, Filter::Schema schema) : expression_(expression), rest_(expression), schema_(std::move(schema)) {}

  [[nodiscard]] const std::shared_ptr<std::size_t>& steps() const { return steps_; }

  Result<Predicate> whole() {
    MESH_TRY(found, alternatives(0));
    skip_spaces();
    if (!rest_.empty()) return expected("'and', 'or' or the end");
    return found;
  }

 private:
  Result<Predicate> alternatives(int depth) {
    std::vector<Predicate> terms;
    do {
      MESH_TRY(found, conjunction(depth));
      terms.push_back(std::move(found));
    } while (take("or"));
    return Predicate([terms = std::move(terms)](const JsonValue& value) {
      return std::any_of(terms.begin(), terms.end(), [&](const Predicate& term) { return term(value); });
    });
  }

  Result<Predicate> conjunction(int depth) {
    std::vector<Predicate> terms;
    do {
      MESH_TRY(found, term(depth));
      terms.push_back(std::move(found));
    } while (take("and"));
    return Predicate([terms = std::move(terms)](const JsonValue& value) {
      return std::all_of(terms.begin(), terms.end(), [&](const Predicate& term) { return term(value); });
    });
  }

  Result<Predicate> term(int depth) {
    if (depth > kFilterDepthMax) return error(Code::Invalid, "parentheses and 'not' are nested more than {} deep", kFilterDepthMax);
    if (take("not")) {
      MESH_TRY(found, term(depth + 1));
      return opposite(std::move(found));
    }
    if (!take("(")) return comparison();
    MESH_TRY(found, alternatives(depth + 1));
    if (!take(")")) return expected("'and', 'or' or ')'");
    return found;
  }

  Result<Predicate> comparison() {
    MESH_TRY(selector, operand());
    MESH_TRY(how, comparison_operator());
    Operand value;
    if (how.test != Test::IsEmpty) {
      MESH_TRY(right, operand());
      value = std::move(right);
    }
    if (how.test == Test::In) std::swap(selector, value);
    if (selector.path.empty()) {
      rest_ = selector.begin;
      return expected("a selector such as Service.Meta.version");
    }
    MESH_TRY(named, schema_ == nullptr ? Filter::Named::Key : schema_(selector.path));
    const bool asks_for_empty = named == Filter::Named::Field && how.test == Test::Equals && (value.text.empty() || value.text == "false" || value.text == "0");
    MESH_TRY(found, test(how.test, std::move(value.text)));
    if (asks_for_empty) found = [written = std::move(found)](const JsonValue& field) { return field.is_null() || written(field); };
    if (how.negated) found = opposite(std::move(found));
    return Predicate([path = std::move(selector.path), test = std::move(found)](const JsonValue& root) { return holds_at(root, path, test); });
  }

  Result<Operator> comparison_operator() {
    if (take("==")) return Operator{Test::Equals, false};
    if (take("!=")) return Operator{Test::Equals, true};
    const bool is = take("is");
    const bool negated = take("not");
    if (is && take("empty")) return Operator{Test::IsEmpty, negated};
    if (is) return expected("'empty' or 'not empty'");
    if (take("in")) return Operator{Test::In, negated};
    if (take("contains")) return Operator{Test::Contains, negated};
    if (take("matches")) return Operator{Test::Matches, negated};
    return expected(negated ? "'in', 'contains' or 'matches'" : "an operator: ==, !=, in, contains, matches, is empty");
  }

  Result<Operand> operand() {
    skip_spaces();
    Operand found{.begin = rest_, .text = {}, .path = {}};
    if (at_quote()) {
      MESH_TRY(text, quoted());
      found.text = std::move(text);
      return found;
    }
    do {
      const std::string_view name = rest_.substr(0, rest_.find_first_not_of(kNameBytes));
      if (name.empty()) return expected("a name, a number or a quoted string");
      rest_.remove_prefix(name.size());
      found.path.emplace_back(name);
      while (take("[")) {
        MESH_TRY(key, quoted());
        if (!take("]")) return expected("']'");
        found.path.push_back(std::move(key));
      }
    } while (take("."));
    found.text = found.begin.substr(0, found.begin.size() - rest_.size());
    if (found.text.front() < 'A') found.path.clear();  // a number
    return found;
  }

  Result<std::string> quoted() {
    skip_spaces();
    if (!at_quote()) return expected("a quoted string");
    const char quote = rest_.front();
    std::string text;
    for (std::size_t i = 1; i < rest_.size(); ++i) {
      if (rest_[i] == quote) {
        rest_.remove_prefix(i + 1);
        return text;
      }
      if (quote == '"' && rest_[i] == '\\') {
        const std::string_view escaped = rest_.substr(++i, 1);
        if (escaped != "\"" && escaped != "\\") return expected(R"(\" or \\ behind each \ (in `...` a \ is plain))");
      }
      text += rest_[i];
    }
    return expected("a string with a closing quote");
  }

  Result<Predicate> test(Test test, std::string text) {
    if (test == Test::IsEmpty) return Predicate(is_empty);
    if (test == Test::Equals) return Predicate([text = std::move(text)](const JsonValue& value) { return equals(value, text); });
    if (test != Test::Matches) return Predicate([text = std::move(text)](const JsonValue& value) { return contains(value, text); });
    if (++regexes_ > kFilterRegexesMax) return error(Code::Invalid, "more than {} regular expressions", kFilterRegexesMax);
    MESH_TRY(regex, Regex::compile(text));
    return Predicate([regex = std::move(regex), steps = steps_](const JsonValue& value) {
      if (!value.is_string() || *steps > kFilterStepsMax) return false;
      if (const std::size_t size = regex.program_size(); size > kSmallRegexSize) *steps += size * value.string()->size();
      return *steps <= kFilterStepsMax && regex.found_in(*value.string());
    });
  }

  // A sign, or a whole word, with the spaces before it. Takes nothing if it is not there.
  bool take(std::string_view wanted) {
    const std::string_view found = rest_.substr(std::min(rest_.find_first_not_of(kSpaces), rest_.size()));
    if (!found.starts_with(wanted)) return false;
    const std::string_view behind = found.substr(wanted.size());
    const auto in_name = [](char c) { return kNameBytes.find(c) != kNameBytes.npos; };
    if (in_name(wanted.back()) && !behind.empty() && in_name(behind.front())) return false;
    rest_ = behind;
    return true;
  }

  void skip_spaces() { rest_.remove_prefix(std::min(rest_.find_first_not_of(kSpaces), rest_.size())); }
  [[nodiscard]] bool at_quote() const { return rest_.starts_with('"') || rest_.starts_with('`'); }

  [[nodiscard]] Error expected(std::string_view what) {
    skip_spaces();
    if (rest_.empty()) return error(Code::Invalid, "expected {} at the end", what);
    return error(Code::Invalid, "expected {} at character {}, not {}", what, expression_.size() - rest_.size() + 1,
                 rest_.substr(0, rest_.find_first_of(kSpaces)));
  }

  std::string_view expression_;
  std::string_view rest_;
  Filter::Schema schema_;
  std::shared_ptr<std::size_t> steps_ = std::make_shared<std::size_t>(0);
  int regexes_ = 0;
};

}  // namespace

Result<Filter> Filter::compile(std::string_view expression, Schema schema) {
  if (expression.size() > kFilterBytesMax) return error(Code::Invalid, "{} bytes exceed the limit of {}", expression.size(), kFilterBytesMax);
  Parser parser(expression, std::move(schema));
  MESH_TRY(holds, parser.whole());
  return Filter(std::move(holds), parser.steps());
}

}  // namespace mesh
