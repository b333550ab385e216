// The only file that knows CLI11: it parses the flags and arguments of one command as the table describes them.
#include <fmt/format.h>

#include <CLI/CLI.hpp>

#include <algorithm>
#include <cstdlib>
#include <deque>
#include <optional>

#include "cli/command.h"
#include "cli/guidance/unknown_command.h"

namespace mesh::cli {
namespace {

struct Match {
  const Command* command = nullptr;
  std::size_t words = 0;
};

// The command whose path is the longest prefix of the words given.
Match find_command(std::span<const std::string> words, const Program& program) {
  Match best;
  for (const Command& command : program.commands) {
    const auto path = words_of(command.path);
    if (path.size() > words.size() || path.size() <= best.words) continue;
    if (std::equal(path.begin(), path.end(), words.begin())) best = {&command, path.size()};
  }
  return best;
}

bool is_noun(std::string_view word, const Program& program) {
  return std::any_of(program.commands.begin(), program.commands.end(),
                     [&](const Command& command) { return words_of(command.path).front() == word; });
}

bool asks_help(std::string_view word) { return word == "--help" || word == "-h" || word == "help"; }

// 'help', 'help TOPIC', 'help NOUN', 'help COMMAND' and 'NOUN --help'; a command's own --help is one of its flags.
std::optional<Parsed> help_of(std::span<const std::string> words, const Program& program) {
  const bool first = words.empty() || asks_help(words.front());
  const auto rest = first && !words.empty() ? words.subspan(1) : words;
  const Match match = find_command(rest, program);
  if (first && match.command != nullptr) return Parsed{.command = match.command, .help = true};
  if (first && !rest.empty() && (rest.front() == kAllCommands || std::ranges::count(program.topics, std::string_view(rest.front()), &Topic::name) != 0))
    return Parsed{.help = true, .noun = rest.front()};
  const bool noun = !rest.empty() && is_noun(rest.front(), program);
  if (!first && (!noun || match.command != nullptr || rest.size() < 2 || !asks_help(rest[1]))) return std::nullopt;
  return Parsed{.help = true, .noun = noun ? rest.front() : std::string()};
}

std::vector<Flag> flags_of(const Program& program, const Command& command) {
  std::vector<Flag> flags(command.flags);
  flags.insert(flags.end(), command.aliases.begin(), command.aliases.end());
  for (const Flag& flag : program.common)
    if (std::ranges::count(command.flags, flag.name, &Flag::name) == 0) flags.push_back(flag);
  return flags;
}

// What CLI11 fills in; deque: it keeps references to the elements.
struct Sinks {
  std::deque<std::pair<Flag, std::vector<std::string>>> values;
  std::deque<std::pair<Flag, bool>> switches;
  std::deque<std::vector<std::string>> arguments;
};

void describe_flag(CLI::App& app, Sinks& sinks, const Flag& flag) {
  const std::string_view letter = flag.name == "help" ? "h" : flag.letter;
  const std::string name = letter.empty() ? fmt::format("--{}", flag.name) : fmt::format("-{},--{}", letter, flag.name);
  if (flag.value.empty()) {
    app.add_flag(name, sinks.switches.emplace_back(flag, false).second);
    return;
  }
  auto* option = app.add_option(name, sinks.values.emplace_back(flag, std::vector<std::string>()).second);
  option->expected(1)->allow_extra_args(false)->type_name(std::string(flag.value));
  if (flag.repeated) option->multi_option_policy(CLI::MultiOptionPolicy::TakeAll);
  if (!flag.choices.empty())
    option->check([choices = flag.choices](const std::string& value) -> std::string {
      if (std::find(choices.begin(), choices.end(), value) != choices.end()) return {};
      return fmt::format("'{}' is not one of {}{}", value, fmt::join(choices, ", "), suggestion(value, choices));
    });
}

void describe_argument(CLI::App& app, Sinks& sinks, const Argument& argument) {
  auto* option = app.add_option(std::string(argument.name), sinks.arguments.emplace_back());
  if (!argument.rest) option->expected(1)->allow_extra_args(false);
}

Error unknown_word(const Program& program, const Command& command, const std::vector<std::string>& extras) {
  const std::string& word = extras.front();
  const bool takes_file = std::any_of(command.flags.begin(), command.flags.end(), [](const Flag& flag) { return flag.name == "file"; });
  const bool takes_token = std::ranges::any_of(command.flags, [](const Flag& flag) { return flag.name == "token-file"; });
  if (takes_token && !word.starts_with('-'))  // the word may be a secret, so it is not repeated
    return error(Code::Invalid, "'{}' has too many arguments; pass a token with --token-file FILE", command.path);
  if (!word.starts_with('-'))
    return error(Code::Invalid, "'{}' does not take the argument '{}'{}", command.path, word, takes_file ? "; specify a file with --file" : "");
  std::vector<std::string> known;
  for (const Flag& flag : flags_of(program, command)) known.push_back(fmt::format("--{}", flag.name));
  const std::vector<std::string_view> views(known.begin(), known.end());
  return error(Code::Invalid, "'{}' has no flag '{}'{}", command.path, word,
               suggestion(word.substr(0, word.find('=')), views, fmt::format("; see '{} {} --help'", program.name, command.path)));
}

// An alias's values go to the flag that it stands for, or to an entry named after its argument.
Status collect_flags(Sinks& sinks, Parsed& parsed) {
  const auto key_of = [](const Flag& flag) { return std::string(flag.stands_for.empty() ? flag.name : flag.stands_for); };
  for (auto& [flag, given] : sinks.switches)
    if (given) parsed.flags[key_of(flag)];
  for (auto& [flag, values] : sinks.values) {
    if (values.empty()) continue;
    std::vector<std::string>& all = parsed.flags[key_of(flag)];
    if (!all.empty() && !flag.repeated)
      return error(Code::Invalid, "'{}': --{} is another spelling of a flag that is already given; specify only one", parsed.command->path, flag.name);
    all.insert(all.end(), values.begin(), values.end());
  }
  return {};
}

// The positional words fill, in order, the arguments that no flag has given.
Status collect_arguments(Sinks& sinks, Parsed& parsed) {
  const Command& command = *parsed.command;
  std::deque<std::string> words;
  for (auto& values : sinks.arguments) words.insert(words.end(), values.begin(), values.end());
  std::string_view by_flag;
  for (const Argument& argument : command.arguments) {
    std::vector<std::string> values;
    if (auto given = parsed.flags.extract(std::string(argument.name))) {
      values = std::move(given.mapped());
      by_flag = argument.name;
    }
    for (; !words.empty() && (values.empty() || argument.rest); words.pop_front()) values.push_back(words.front());
    if (values.empty() && !argument.optional) return error(Code::Invalid, "'{}' needs {}: {}", command.path, argument.name, argument.help);
    parsed.arguments.insert(parsed.arguments.end(), values.begin(), values.end());
  }
  if (words.empty()) return {};
  return error(Code::Invalid, "'{}' has {} both as an argument and as a flag; specify only one", command.path, by_flag);
}

Result<Parsed> parse_command(const Program& program, const Command& command, std::vector<std::string> rest) {
  CLI::App app;
  app.set_help_flag();
  app.allow_extras();
  Sinks sinks;
  for (const Flag& flag : flags_of(program, command)) describe_flag(app, sinks, flag);
  for (const Argument& argument : command.arguments) describe_argument(app, sinks, argument);
  std::reverse(rest.begin(), rest.end());  // CLI11 takes the words last first
  try {
    app.parse(std::move(rest));
  } catch (const CLI::ParseError& failure) {
    return error(Code::Invalid, "'{}': {}", command.path, failure.what());
  }
  Parsed parsed{.command = &command};
  MESH_TRY_STATUS(collect_flags(sinks, parsed));
  parsed.help = parsed.flags.contains("help");
  if (parsed.help) return parsed;
  auto extras = app.remaining();
  std::erase(extras, "--");  // where the flags end; CLI11 counts it as a word
  if (!extras.empty()) return unknown_word(program, command, extras);
  MESH_TRY_STATUS(collect_arguments(sinks, parsed));
  return parsed;
}

}  // namespace

std::string flag_of(const Parsed& parsed, std::string_view name, std::string_view otherwise) {
  const auto given = parsed.flags.find(name);
  return given == parsed.flags.end() || given->second.empty() ? std::string(otherwise) : given->second.back();
}

std::string environment_value(const char* name) {
  const char* value = std::getenv(name);
  return value == nullptr ? "" : value;
}

Result<Parsed> parse(std::span<const std::string> words, const Program& program) {
  if (auto help = help_of(words, program)) return std::move(*help);
  if (words.size() == 1 && words.front() == "--version" && is_noun("version", program)) return parse(std::vector<std::string>{"version"}, program);
  Match match = find_command(words, program);
  const bool noun_alone = words.size() == 1 || words[1].starts_with('-');
  if (noun_alone && std::ranges::count(program.listing_nouns, std::string_view(words.front())) != 0)
    match = {find_command(std::vector<std::string>{words.front(), "list"}, program).command, 1};
  if (match.command == nullptr) return unknown_command(words, program);
  const auto rest = words.subspan(match.words);
  return parse_command(program, *match.command, std::vector<std::string>(rest.begin(), rest.end()));
}

}  // namespace mesh::cli
