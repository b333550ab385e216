#include "base/text/regex.h"

#include <re2/re2.h>

#include <algorithm>

#include "base/monitor.h"
#include "base/text/regex_scope.h"

namespace mesh {

namespace {

constexpr std::int64_t kCompiledBytesMax = 256 * 1024;

re2::StringPiece piece(std::string_view text) { return {text.data(), text.size()}; }

re2::RE2::Options regex_options() {
  re2::RE2::Options options;
  options.set_log_errors(false);
  options.set_max_mem(kCompiledBytesMax);
  options.set_encoding(re2::RE2::Options::EncodingLatin1);  // so that '.' is any byte: what is no UTF-8 hides from no rule
  return options;
}

std::shared_ptr<const RegexProgram> shared_program(std::string_view expression) {
  using Table = std::map<std::string, std::weak_ptr<const RegexProgram>>;
  static auto& programs = *new Monitor<Table>;  // never destroyed, because pool threads outlive static objects
  const auto release = [](const RegexProgram* program) {
    programs.change([program](Table& table) {
      if (const auto found = table.find(program->text()); found != table.end() && found->second.expired()) table.erase(found);
    });
    delete program;
  };
  return programs.change([&](Table& table) {
    auto& slot = table[std::string(expression)];
    auto program = slot.lock();
    if (program == nullptr) slot = program = std::shared_ptr<const RegexProgram>(new RegexProgram(expression), release);
    return program;
  });
}

}  // namespace

const re2::RE2& RegexProgram::compile() const {
  if (is_compiled()) return *compiled_;
  std::call_once(once_, [this] { compiled_ = std::make_shared<const re2::RE2>(piece(text_), regex_options()); });
  ready_.store(true, std::memory_order_release);
  return *compiled_;
}

Result<Regex> Regex::compile(std::string_view expression) {
  if (expression.size() > kRegexBytesMax) return error(Code::Invalid, "the regular expression is {} bytes long; the limit is {}", expression.size(), kRegexBytesMax);
  auto program = shared_program(expression);
  RegexScope::use(program);
  if (program->is_compiled() && !program->compile().ok()) return error(Code::Invalid, "'{}' is not a valid regular expression (RE2 syntax): {}", expression, program->compile().error());
  return Regex(std::move(program));
}

Result<Regex> Regex::compile_utf8(std::string_view expression, std::size_t memory_max) {
  re2::RE2::Options options = regex_options();
  options.set_encoding(re2::RE2::Options::EncodingUTF8);
  options.set_max_mem(static_cast<std::int64_t>(memory_max));
  options.set_never_capture(true);
  auto compiled = std::make_shared<const re2::RE2>(piece(expression), options);
  if (!compiled->ok()) return error(Code::Invalid, "{}", compiled->error().substr(0, compiled->error().find(':')));
  return Regex(std::make_shared<const RegexProgram>(std::move(compiled)));
}

bool Regex::is_compiled() const { return program_->is_compiled(); }

bool Regex::is_valid() const { return program_->compile().ok(); }

bool Regex::matches(std::string_view text) const { return re2::RE2::FullMatch(piece(text), program_->compile()); }

bool Regex::found_in(std::string_view text) const { return re2::RE2::PartialMatch(piece(text), program_->compile()); }

std::vector<std::string_view> Regex::groups_in(std::string_view text) const {
  if (!is_valid()) return {};
  constexpr int kGroupsTold = 9;  // each one costs time
  std::vector<re2::StringPiece> found(static_cast<std::size_t>(std::min(program_->compile().NumberOfCapturingGroups(), kGroupsTold)) + 1);
  std::vector<std::string_view> groups;
  if (!program_->compile().Match(piece(text), 0, text.size(), re2::RE2::UNANCHORED, found.data(), static_cast<int>(found.size()))) return groups;
  for (const re2::StringPiece& group : found) groups.emplace_back(group.data(), group.size());
  return groups;
}

std::size_t Regex::program_size() const { return static_cast<std::size_t>(std::max(program_->compile().ProgramSize(), 0)); }

}  // namespace mesh
