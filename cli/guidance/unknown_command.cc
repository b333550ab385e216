#include "cli/guidance/unknown_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/near_miss.h"

namespace mesh::cli {
namespace {

using TypedWords = std::span<const std::string>;

// More guesses than this do not fit a line or two.
constexpr std::size_t kGuessesMax = 5;

std::size_t shared_word_count(const std::vector<std::string_view>& path, TypedWords words) {
  return static_cast<std::size_t>(std::mismatch(path.begin(), path.end(), words.begin(), words.end()).first -
                                  path.begin());
}

// The longest of Consul's commands that the words begin with, or null.
const Equivalent* consul_command_in(TypedWords words, const Program& program) {
  const Equivalent* found = nullptr;
  for (const Equivalent& row : program.equivalents) {
    const auto path = words_of(row.consul);
    const bool longer = found == nullptr || row.consul.size() > found->consul.size();
    if (longer && shared_word_count(path, words) == path.size()) found = &row;
  }
  return found;
}

// The paths that contain `word` and the most of `others`, each up to its last matching word.
std::vector<std::string> paths_containing(std::string_view word, TypedWords others, const Program& program) {
  std::vector<std::string> paths;
  std::size_t best = 0;
  for (const Command& command : program.commands) {
    auto path = words_of(command.path);
    if (std::ranges::count(path, word) == 0) continue;
    const auto is_typed = [&](std::string_view one) {
      return one == word || std::find(others.begin(), others.end(), one) != others.end();
    };
    const auto matches = static_cast<std::size_t>(std::ranges::count_if(path, is_typed));
    if (matches < best) continue;
    if (std::exchange(best, matches) < matches) paths.clear();
    while (!is_typed(path.back())) path.pop_back();
    std::string text = fmt::format("{}", fmt::join(path, " "));
    if (std::ranges::count(paths, text) == 0) paths.push_back(std::move(text));
  }
  return paths;
}

// REQUIRES paths.
std::string guesses_text(std::span<const std::string> paths, const Program& program) {
  if (paths.size() == 1) return fmt::format("; did you mean '{}'?", paths.front());
  if (paths.size() <= kGuessesMax)
    return fmt::format("; did you mean '{}' or '{}'?", fmt::join(paths.first(paths.size() - 1), "', '"),
                       paths.back());
  return fmt::format("; it is a subcommand, as in '{}'; see '{} help {}'",
                     fmt::join(paths.first(kGuessesMax), "', '"), program.name, kAllCommands);
}

// An exact subcommand comes before a near miss, so that 'restore' does not lead to 'restart'.
std::string first_word_advice(TypedWords words, const std::vector<std::string_view>& nouns,
                              const Program& program) {
  const std::string_view word = words.front();
  const TypedWords others = words.subspan(1);
  const auto paths = paths_containing(word, others, program);
  if (paths.size() > kGuessesMax && !others.empty() &&  // such as 'list nodes'
      std::ranges::count(program.commands, std::string_view(others.front()), &Command::path) != 0)
    return guesses_text(others.first(1), program);
  if (!paths.empty()) return guesses_text(paths, program);
  if (std::ranges::count(program.topics, word, &Topic::name) != 0)
    return fmt::format("; for the commands of that topic, see '{} help {}'", program.name, word);
  if (std::string near = suggestion(word, nouns); !near.empty()) return near;
  std::vector<std::string_view> all_words;
  for (const Command& command : program.commands)
    for (const std::string_view one : words_of(command.path)) all_words.push_back(one);
  if (const auto near = near_miss(word, all_words))
    return guesses_text(paths_containing(*near, others, program), program);
  return fmt::format("; see '{} --help'", program.name);
}

}  // namespace

std::vector<std::string_view> words_of(std::string_view path) {
  std::vector<std::string_view> words;
  while (!path.empty()) {
    const auto space = path.find(' ');
    words.push_back(path.substr(0, space));
    path = space == std::string_view::npos ? std::string_view() : path.substr(space + 1);
  }
  return words;
}

std::string suggestion(std::string_view word, const std::vector<std::string_view>& known,
                       std::string otherwise) {
  const auto near = near_miss(word, known);
  return near ? fmt::format("; did you mean '{}'?", *near) : std::move(otherwise);
}

Error unknown_command(std::span<const std::string> words, const Program& program) {
  if (words.front().starts_with('-'))
    return error(Code::Invalid, "the command comes first, then its flags: '{} COMMAND {}'", program.name,
                 words.front());
  if (const Equivalent* row = consul_command_in(words, program))
    return error(Code::Invalid,
                 "unknown command '{}'; {}\n"
                 "Equivalents of Consul's commands: /usr/share/doc/meshd/docs/reference/migration.md",
                 row->consul, row->advice);
  std::size_t known = 0;  // the number of words that some command begins with
  std::vector<std::string_view> next;
  for (const Command& command : program.commands) {
    const auto path = words_of(command.path);
    const std::size_t shared = shared_word_count(path, words);
    if (shared < known) continue;
    if (std::exchange(known, shared) < shared) next.clear();
    if (std::ranges::count(next, path[shared]) == 0) next.push_back(path[shared]);
  }
  if (known == 0)
    return error(Code::Invalid, "unknown command '{}'{}", words.front(),
                 first_word_advice(words, next, program));
  const std::string noun = fmt::format("{}", fmt::join(words.first(known), " "));
  if (words.size() == known || words[known].starts_with('-') || words[known] == "help")
    return error(Code::Invalid, "'{}' needs a subcommand: {}", noun, fmt::join(next, ", "));
  const std::string_view word = words[known];
  std::string choices = fmt::format("; choose from {}", fmt::join(next, ", "));
  if (std::ranges::count(program.commands, word, &Command::path) != 0)
    choices += fmt::format("; or did you mean '{} {}'?", program.name, word);
  return error(Code::Invalid, "'{}' has no subcommand '{}'{}", noun, word,
               suggestion(word, next, std::move(choices)));
}

}  // namespace mesh::cli
