#include "cli/help.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

namespace mesh::cli {
namespace {

constexpr std::size_t kHelpColumns = 80;
constexpr std::string_view kManualLine = "Manual: /usr/share/doc/meshd/docs/ (start with quickstart.md)\n";

// Wraps `text`, which starts in column `indent`, at spaces. A word that is too long overflows.
std::string wrap_help(std::string_view text, std::size_t indent) {
  const std::size_t room = kHelpColumns - std::min(indent, kHelpColumns / 2);
  std::string out;
  while (text.size() > room) {
    std::size_t space = text.rfind(' ', room);
    if (space == std::string_view::npos) space = text.find(' ');
    if (space == std::string_view::npos) break;
    out += fmt::format("{}\n{}", text.substr(0, space), std::string(indent, ' '));
    text.remove_prefix(space + 1);
  }
  return out.append(text);
}

std::string flag_usage(const Flag& flag) {
  return flag.value.empty() ? fmt::format("--{}", flag.name) : fmt::format("--{} {}", flag.name, flag.value);
}

std::string flag_help(const Flag& flag) {
  if (flag.choices.empty()) return std::string(flag.help);
  return fmt::format("{} ({})", flag.help, fmt::join(flag.choices, ", "));
}

std::string alias_help(const Flag& alias) {
  const bool is_argument = alias.stands_for == alias.value;
  return fmt::format("same as {}{}{}", is_argument ? "" : "--", alias.stands_for, alias.letter.empty() ? "" : fmt::format(" (also -{})", alias.letter));
}

std::string argument_usage(const Argument& argument) {
  const std::string name = argument.rest ? fmt::format("{}...", argument.name) : std::string(argument.name);
  return argument.optional ? fmt::format("[{}]", name) : name;
}

std::string_view noun_of(const Command& command) { return command.path.substr(0, command.path.find(' ')); }

template <class Items, class Left, class Right>
void append_columns(std::string& out, const Items& items, Left left, Right right) {
  std::size_t width = 0;
  for (const auto& item : items) width = std::max(width, left(item).size());
  for (const auto& item : items)
    out += fmt::format("  {:<{}}  {}\n", left(item), width, wrap_help(right(item), width + 4));
}

std::string described_commands(const std::vector<const Command*>& commands) {
  std::string out;
  append_columns(
      out, commands, [](const Command* c) { return c->path; }, [](const Command* c) { return c->summary; });
  return out;
}

// The commands whose path starts with `prefix`, with their summaries.
std::string command_list(const Program& program, std::string_view prefix) {
  std::vector<const Command*> listed;
  for (const Command& command : program.commands)
    if (command.path.starts_with(prefix)) listed.push_back(&command);
  return described_commands(listed);
}

std::string topic_overview(const Program& program) {
  std::vector<const Command*> first;
  for (const std::string_view path : program.first_commands)
    for (const Command& command : program.commands)
      if (command.path == path) first.push_back(&command);
  std::string out = fmt::format(
      "Usage: {0} COMMAND [SUBCOMMAND] [FLAGS]\n\nSet up a service mesh, and then check it:\n{1}\n"
      "For the other commands, run '{0} help TOPIC':\n",
      program.name, described_commands(first));
  append_columns(
      out, program.topics, [](const Topic& topic) { return topic.name; }, [](const Topic& topic) { return topic.summary; });
  return out + fmt::format(
                   "\n'{0} COMMAND --help' shows a command's flags, such as --json, and examples.\n"
                   "'{0} help {1}' lists every command, the common flags and the exit codes.\n{2}",
                   program.name, kAllCommands, kManualLine);
}

std::string topic_page(const Program& program, const Topic& topic) {
  std::vector<const Command*> listed;
  for (const std::string_view noun : topic.nouns)
    for (const Command& command : program.commands)
      if (noun_of(command) == noun) listed.push_back(&command);
  return fmt::format("{}\n\n{}\n{}{}'{} COMMAND --help' shows a command's flags and examples.\n", topic.summary,
                     described_commands(listed), topic.advice, topic.advice.empty() ? "" : "\n\n", program.name);
}

// The common flags that the command does not describe itself.
std::vector<Flag> inherited_flags(const Program& program, const Command& command) {
  std::vector<Flag> flags = program.common;
  std::erase_if(flags, [&command](const Flag& flag) { return std::ranges::count(command.flags, flag.name, &Flag::name) != 0; });
  return flags;
}

// Links each noun to its heading.
std::string markdown_index(const Program& program) {
  std::string out = program.topics.empty() ? "" : "| Topic | Commands |\n| --- | --- |\n";
  for (const Topic& topic : program.topics) {
    std::vector<std::string> links;
    for (const std::string_view noun : topic.nouns) {
      CHECK(std::ranges::count(program.commands, noun, noun_of) != 0, "a topic lists the unknown command {}", noun);
      links.push_back(fmt::format("[{0}](#{0})", noun));
    }
    out += fmt::format("| {} | {} |\n", topic.summary, fmt::join(links, ", "));
  }
  return out;
}

// The usage of a flag or an argument, such as "--node NAME", and its description.
using Descriptions = std::map<std::string, std::string>;

std::string markdown_item(std::string_view usage, std::string_view description) {
  return fmt::format("- `{}`: {}\n", usage, description);
}

// The flags that several nouns describe in the same words, each with its most widespread description.
Descriptions shared_flags(const Program& program) {
  constexpr std::size_t kNounsMin = 3;
  std::map<std::string, std::map<std::string, std::set<std::string_view>>> nouns;  // by usage and description
  for (const Command& command : program.commands)
    for (const Flag& flag : command.flags)
      if (std::ranges::count(program.common, flag.name, &Flag::name) == 0)
        nouns[flag_usage(flag)][flag_help(flag)].insert(noun_of(command));
  Descriptions shared;
  for (const auto& [usage, uses] : nouns) {
    const auto widest = std::ranges::max_element(uses, {}, [](const auto& use) { return use.second.size(); });
    if (widest->second.size() >= kNounsMin) shared.emplace(usage, widest->first);
  }
  return shared;
}

// A command's synopsis and purpose, the descriptions that differ from those in `known`, and an example if the
// command has several arguments. Updates `known`.
std::string markdown_command(const Program& program, const Command& command, Descriptions& known) {
  std::string items;
  const auto describe = [&](const std::string& usage, std::string_view description) {
    if (std::exchange(known[usage], description) != description) items += markdown_item(usage, description);
  };
  for (const Argument& argument : command.arguments) describe(argument_usage(argument), argument.help);
  for (const Flag& flag : command.flags) describe(flag_usage(flag), flag_help(flag));
  std::string out = fmt::format("\n`{}`\n\n{}.", usage_line(program, command), command.summary);
  if (command.arguments.size() > 1 && !command.examples.empty())
    out += fmt::format(" Example: `{}`", command.examples.front().command);
  return out + (items.empty() ? "\n" : "\n\n") + items;
}

// roff takes a leading '.' or '\'' as a request and '\' as an escape.
std::string roff(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if ((c == '.' || c == '\'') && (out.empty() || out.back() == '\n')) out += "\\&";
    if (c == '\\') out += "\\\\";
    else if (c == '-') out += "\\-";
    else out += c;
  }
  return out;
}

}  // namespace

std::string usage_line(const Program& program, const Command& command) {
  std::string out = fmt::format("{} {}", program.name, command.path);
  for (const Argument& argument : command.arguments) out += ' ' + argument_usage(argument);
  for (const Flag& flag : command.flags) out += fmt::format(" [{}]", flag_usage(flag));
  return out;
}

std::string overview_text(const Program& program, std::string_view noun) {
  if (noun.empty() && !program.topics.empty()) return topic_overview(program);
  if (const auto topic = std::ranges::find(program.topics, noun, &Topic::name); topic != program.topics.end())
    return topic_page(program, *topic);
  const bool all = noun.empty() || noun == kAllCommands;
  std::string out = all ? fmt::format("{0}: {1}\n\nUsage: {0} COMMAND [FLAGS]\n\n", program.name, program.summary)
                        : fmt::format("Usage: {} {} SUBCOMMAND [FLAGS]\n\n", program.name, noun);
  out += command_list(program, all ? "" : fmt::format("{} ", noun));
  if (std::ranges::count(program.listing_nouns, noun) != 0) out += "\nThe default subcommand is 'list'.\n";
  out += "\nCommon flags:\n";
  append_columns(out, program.common, flag_usage, flag_help);
  if (all) out += fmt::format("\nExit status:\n  {}\n", wrap_help(program.exit_status, 2));
  return out + fmt::format("\n'{} COMMAND --help' shows a command's flags and examples.\n{}", program.name, kManualLine);
}

std::string command_text(const Program& program, const Command& command) {
  std::string out = fmt::format("{}\n\nUsage: {}\n", command.summary, usage_line(program, command));
  if (!command.details.empty()) out += fmt::format("\n{}\n", command.details);
  if (const std::string below = command_list(program, fmt::format("{} ", command.path)); !below.empty())
    out += "\nSubcommands:\n" + below;
  if (!command.arguments.empty()) {
    out += "\nArguments:\n";
    append_columns(out, command.arguments, argument_usage, [](const Argument& a) { return a.help; });
  }
  if (!command.flags.empty()) {
    out += "\nFlags:\n";
    append_columns(out, command.flags, flag_usage, flag_help);
  }
  if (!command.aliases.empty()) {
    out += "\nOther spellings:\n";
    append_columns(out, command.aliases, flag_usage, alias_help);
  }
  out += "\nCommon flags:\n";
  append_columns(out, inherited_flags(program, command), flag_usage, flag_help);
  out += "\nExamples:\n";
  for (const Example& example : command.examples) out += fmt::format("  {}\n      {}\n", example.command, example.what);
  return out;
}

std::string man_page(const Program& program) {
  std::string title(program.name);
  for (char& c : title) c = static_cast<char>(c >= 'a' && c <= 'z' ? c - 'a' + 'A' : c);
  std::string out = fmt::format(
      ".TH {} {}\n.SH NAME\n{} \\- {}\n.SH SYNOPSIS\n.B {}\nCOMMAND [FLAGS]\n.SH COMMANDS\n", title, program.manual_section,
      program.name, roff(program.summary), program.name);
  for (const Command& command : program.commands) {
    out += fmt::format(".SS \"{}\"\n{}\n", roff(usage_line(program, command)), roff(command.summary));
    if (!command.details.empty()) out += fmt::format(".PP\n{}\n", roff(command.details));
    for (const Argument& argument : command.arguments)
      out += fmt::format(".TP\n.I {}\n{}\n", roff(argument_usage(argument)), roff(argument.help));
    for (const Flag& alias : command.aliases)
      out += fmt::format(".TP\n.B {}\n{}\n", roff(flag_usage(alias)), roff(alias_help(alias)));
    for (const Flag& flag : command.flags)
      out += fmt::format(".TP\n.B {}\n{}\n", roff(flag_usage(flag)), roff(flag_help(flag)));
    for (const Example& example : command.examples)
      out += fmt::format(".PP\n.B {}\n.br\n{}\n", roff(example.command), roff(example.what));
  }
  out += ".SH \"COMMON FLAGS\"\n";
  for (const Flag& flag : program.common)
    out += fmt::format(".TP\n.B {}\n{}\n", roff(flag_usage(flag)), roff(flag_help(flag)));
  out += fmt::format(".SH \"EXIT STATUS\"\n{}\n", roff(program.exit_status));
  return out;
}

std::string bash_completion(const Program& program) {
  std::string table;
  for (const Command& command : program.commands) {
    std::string flags;
    for (const Flag& flag : command.flags) flags += fmt::format(" --{}", flag.name);
    for (const Flag& flag : inherited_flags(program, command)) flags += fmt::format(" --{}", flag.name);
    table += fmt::format("    [{}]=\"{}\"\n", fmt::format("\"{}\"", command.path), flags.substr(1));
  }
  return fmt::format(
      "# bash completion of {1}, generated from its command table\n"
      "_{1}() {{\n"
      "  local -A flags=(\n{0}  )\n"
      "  local word=\"${{COMP_WORDS[COMP_CWORD]}}\" typed=\"${{COMP_WORDS[*]:1:COMP_CWORD-1}}\" path best=''\n"
      "  for path in \"${{!flags[@]}}\"; do\n"
      "    [[ \"$typed \" == \"$path \"* && ${{#path}} -gt ${{#best}} ]] && best=$path\n"
      "  done\n"
      "  if [[ -n $best ]]; then COMPREPLY=($(compgen -W \"${{flags[$best]}}\" -- \"$word\")); return; fi\n"
      "  local next=()\n"
      "  for path in \"${{!flags[@]}}\"; do\n"
      "    [[ -z $typed ]] && next+=(\"${{path%% *}}\")\n"
      "    [[ -n $typed && $path == \"$typed \"* ]] && next+=(\"${{path#\"$typed \"}}\")\n"
      "  done\n"
      "  COMPREPLY=($(compgen -W \"${{next[*]}}\" -- \"$word\"))\n"
      "}}\n"
      "complete -F _{1} {1}\n",
      table, program.name);
}

std::string markdown(const Program& program) {
  std::string out = fmt::format(
      "# {0}\n\nThis page lists every command and flag. `{0} COMMAND --help` and `man {0}` also explain a command's\n"
      "effects and the permissions that it requires, with more examples. The page is generated by\n"
      "`{0} completion --format markdown`.\n\n{1}\nExit status: {2}.\n\n"
      "## Shared flags\n\nEvery command accepts these flags:\n\n",
      program.name, markdown_index(program), program.exit_status);
  for (const Flag& flag : program.common) out += markdown_item(flag_usage(flag), flag_help(flag));
  const Descriptions shared = shared_flags(program);
  if (!shared.empty()) out += "\nThese flags are accepted where the synopsis shows them:\n\n";
  for (const auto& [usage, description] : shared) out += markdown_item(usage, description);
  out += "\nOther flags, and arguments, are described at their first use in a section, and again if their meaning changes.\n";
  if (std::ranges::any_of(program.commands, [](const Command& command) { return !command.aliases.empty(); }))
    out += "\n`--service`, `--from`, `--node`, `--file` (`-f`), `--reason`, `--dry-run` and `--dc` also work where a synopsis\n"
           "has an argument or another flag for the same thing. `--help` lists a command's other spellings.\n";

  std::vector<std::string_view> nouns;
  for (const Command& command : program.commands)
    if (std::ranges::count(nouns, noun_of(command)) == 0) nouns.push_back(noun_of(command));
  for (const std::string_view noun : nouns) {
    out += fmt::format("\n## {}\n", noun);
    Descriptions known = shared;
    for (const Command& command : program.commands) {
      if (noun_of(command) != noun) continue;
      if (command.path != noun) out += fmt::format("\n### {}\n", command.path);
      out += markdown_command(program, command, known);
    }
  }
  return out;
}

Flag completion_format() {
  return {.name = "format", .value = "FORMAT", .help = "output format; bash by default", .choices = {"bash", "man", "markdown"}};
}

std::string completion_text(const Program& program, std::string_view format) {
  if (format == "man") return man_page(program);
  if (format == "markdown") return markdown(program);
  return bash_completion(program);
}

std::optional<std::string> builtin_text(const Program& program, const Parsed& parsed,
                                        std::string_view version) {
  if (parsed.command == nullptr) return overview_text(program);
  if (parsed.help) return command_text(program, *parsed.command);
  if (parsed.command->path == "version") return fmt::format("{} {}\n", program.name, version);
  if (parsed.command->path == "completion") return completion_text(program, flag_of(parsed, "format"));
  return std::nullopt;
}

}  // namespace mesh::cli
