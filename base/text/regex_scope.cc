#include "base/text/regex_scope.h"

#include <algorithm>
#include <charconv>
#include <utility>
#include <vector>

namespace mesh {
namespace {

constinit thread_local RegexScope* innermost_regex_scope = nullptr;

// RE2's time is linear in the instructions after repeats are expanded, and quadratic in the optional copies
// of x{n,m}. It also rebuilds a Unicode class at each use. Invalid syntax is left for RE2 to report.
class RegexCostEstimator {
 public:
  explicit RegexCostEstimator(std::string_view expression) : rest_(expression) {}

  std::size_t run() {
    while (!rest_.empty()) step();
    const double optional = total_.optional_copies;
    const double cost = 20 + total_.instructions * 0.7 + optional * optional / 128 + unicode_classes_ * 500;
    return static_cast<std::size_t>(std::min(cost, 1e6));  // RE2's memory limit ends it by then
  }

 private:
  struct Size {
    double instructions = 0;
    double optional_copies = 0;
  };

  void step() {
    const std::size_t flags_end = rest_.find_first_not_of("imsU-", 2);
    if (rest_.starts_with("(?") && flags_end != rest_.npos && rest_[flags_end] == ')') {
      skip_past(")");
    } else if (take("\\Q")) {
      for (; !rest_.empty() && !take("\\E"); rest_.remove_prefix(1)) add_operand(1);
    } else if (take("(")) {
      groups_.push_back(total_);
      add_operand(2);
    } else if (!groups_.empty() && take(")")) {
      before_operand_ = groups_.back();
      groups_.pop_back();
    } else if (take("*") || take("+") || take("?")) {
      total_.instructions += 1;
    } else if (take("{")) {
      repeat();
    } else {
      add_operand(take("[") ? class_ranges() : character_ranges());
    }
  }

  void add_operand(double instructions) {
    before_operand_ = total_;
    total_.instructions += instructions;
  }

  void repeat() {
    const double least = number();
    const double most = take(",") ? std::max(least, number()) : least;
    if (!take("}") || most > 1000) return add_operand(1);
    const double extra = std::max(most - 1, 0.0);
    for (const auto part : {&Size::instructions, &Size::optional_copies}) {
      const double operand = std::max(total_.*part - before_operand_.*part, 0.0);  // the cap can lower total_
      total_.*part = std::min(total_.*part + operand * extra + most - least, 1e9);
    }
  }

  double class_ranges() {
    double ranges = take("^") ? 1 : 0;
    do {
      const bool named = rest_.starts_with("[:") && rest_.find(":]", 2) != rest_.npos;
      if (named) skip_past(":]");
      const double item = named ? 4 : character_ranges();
      if (item == 1 && !rest_.starts_with("-]") && take("-")) character_ranges();
      ranges += item;
    } while (!rest_.empty() && !take("]"));
    return ranges;
  }

  double character_ranges() {
    const bool escaped = take("\\");
    if (rest_.empty()) return 1;
    const char letter = rest_.front();
    rest_.remove_prefix(1);
    const auto is_escape = [&](std::string_view set) { return escaped && set.find(letter) != set.npos; };
    if (is_escape("pPx") && take("{"))
      skip_past("}");
    else if (is_escape("pP") && !rest_.empty())
      rest_.remove_prefix(1);
    if (!is_escape("pP")) return is_escape("wWsS") ? 4 : is_escape("dD") ? 2 : 1;
    ++unicode_classes_;
    return 8;
  }

  double number() {
    std::uint16_t value = 0;
    const char* end =
        std::from_chars(rest_.data(), rest_.data() + std::min<std::size_t>(rest_.size(), 4), value).ptr;
    rest_.remove_prefix(static_cast<std::size_t>(end - rest_.data()));
    return value;
  }

  bool take(std::string_view prefix) {
    if (!rest_.starts_with(prefix)) return false;
    rest_.remove_prefix(prefix.size());
    return true;
  }

  void skip_past(std::string_view end) {
    while (!rest_.empty() && !take(end)) rest_.remove_prefix(1);
  }

  std::string_view rest_;
  Size total_;
  Size before_operand_;       // total_ before the operand that a repeat would apply to
  std::vector<Size> groups_;  // total_ before each open group
  double unicode_classes_ = 0;
};

}  // namespace

std::size_t regex_cost(std::string_view expression) { return RegexCostEstimator(expression).run(); }

std::size_t total_cost(const RegexPrograms& programs) {
  std::size_t cost = 0;
  for (const auto& program : programs) cost += program->cost();
  return cost;
}

bool are_compiled(const RegexPrograms& programs) {
  return std::ranges::all_of(programs, &RegexProgram::is_compiled);
}

Status check_regex_budget(const RegexPrograms& wanted, const RegexPrograms& stored, std::size_t limit) {
  std::size_t added = 0;
  for (const auto& program : wanted) added += stored.contains(program) ? 0 : program->cost();
  if (added <= limit && total_cost(wanted) <= std::max(limit, total_cost(stored))) return {};
  const auto rank = [](const auto& one) { return std::pair(one->cost(), std::string_view(one->text())); };
  const auto worst = std::ranges::max(wanted, {}, rank);
  return error(Code::Invalid,
               "the regular expressions have a compile cost of {}; the limit is {}. '{}' alone costs {}. Use "
               "fewer expressions, or + and * instead of large repeat counts",
               total_cost(wanted), limit, worst->text(), worst->cost());
}

RegexScope::RegexScope(std::size_t allowance) : outer_(innermost_regex_scope), allowance_(allowance) {
  if (outer_ != nullptr) owner_ = outer_->owner_;
  innermost_regex_scope = this;
}

RegexScope::~RegexScope() { innermost_regex_scope = outer_; }

void RegexScope::use(const std::shared_ptr<const RegexProgram>& program) {
  const std::size_t cost = program->is_compiled() ? 0 : program->cost();
  bool allowed = true;
  for (RegexScope* scope = innermost_regex_scope; scope != nullptr; scope = scope->outer_)
    allowed = allowed && cost <= scope->allowance_;
  for (RegexScope* scope = innermost_regex_scope; scope != nullptr; scope = scope->outer_) {
    scope->programs_.insert(program);
    if (allowed) scope->allowance_ -= cost;
    if (!allowed) scope->deferred_[innermost_regex_scope->owner_].insert(program);
  }
  if (allowed) program->compile();
}

}  // namespace mesh
