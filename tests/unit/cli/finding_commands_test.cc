// The ways in which a user finds a command: the overview, the topics, and the errors for wrong guesses.
#include <algorithm>

#include "cli/command.h"
#include "cli/completion.h"
#include "cli/guidance/unknown_command.h"
#include "cli/help.h"
#include "cli/invocation.h"
#include "tests/test.h"

namespace mesh::cli::finding_commands_test {

Result<Parsed> parse_line(std::string_view line) {
  const auto words = words_of(line);
  return parse(std::vector<std::string>(words.begin(), words.end()), meshctl());
}

bool has(std::string_view text, std::string_view part) { return text.find(part) != std::string_view::npos; }

// The text with single spaces, so that wrapped lines compare equal.
std::string unwrapped(std::string_view text) {
  std::string out;
  for (const char c : text) {
    if (c != ' ' && c != '\n') {
      out += c;
    } else if (!out.ends_with(' ')) {
      out += ' ';
    }
  }
  return out;
}

std::string usage_error(std::string_view line) {
  const auto parsed = parse_line(line);
  REQUIRE(!parsed.ok());
  EXPECT_EQ(exit_of(parsed.error().code), Exit::Usage);
  return parsed.error().message;
}

TEST_CASE("the overview describes the first commands in order, and then the topics") {
  const std::string text = unwrapped(overview_text(meshctl()));
  REQUIRE_EQ(meshctl().first_commands.size(), 10U);
  std::size_t position = 0;
  for (const std::string_view path : meshctl().first_commands) {
    CAPTURE(path);
    const auto command = std::ranges::find(meshctl().commands, path, &Command::path);
    REQUIRE(command != meshctl().commands.end());
    position = text.find(fmt::format(" {} {} ", path, command->summary), position);
    REQUIRE(position != std::string::npos);
  }
  for (const Topic& topic : meshctl().topics)
    EXPECT(has(text.substr(position), fmt::format(" {} {} ", topic.name, topic.summary)));
}

TEST_CASE("every command is described on the page of exactly one topic") {
  std::vector<std::string> pages;
  for (const Topic& topic : meshctl().topics) {
    CAPTURE(topic.name);
    const Parsed help = parse_line(fmt::format("help {}", topic.name)).value();
    REQUIRE(help.command == nullptr);
    const std::string page = overview_text(meshctl(), help.noun);
    EXPECT(page.starts_with(topic.summary));
    std::istringstream lines(page);
    for (std::string line; std::getline(lines, line);) EXPECT(line.size() <= 80);
    EXPECT(has(usage_error(topic.name), fmt::format("see 'meshctl help {}'", topic.name)));
    pages.push_back(unwrapped(page));
  }
  for (const Command& command : meshctl().commands) {
    CAPTURE(command.path);
    const std::string row = fmt::format(" {} {} ", command.path, command.summary);
    EXPECT_EQ(std::ranges::count_if(pages, [&row](const std::string& page) { return has(page, row); }), 1);
  }
}

TEST_CASE("one page contrasts the commands with similar names") {
  const std::string page = overview_text(meshctl(), "monitoring");
  for (const std::string_view name :
       {"top", "tap", "tax", "traffic", "status", "summary", "health", "problems"})
    EXPECT(has(page, fmt::format("'{}'", name)));
}

TEST_CASE("an unknown command is looked up among the subcommands") {
  const std::pair<std::string_view, std::string_view> cases[] = {
      {"init", "unknown command 'init'; did you mean 'cluster init'?"},
      {"allow web db", "; did you mean 'intentions allow'?"},
      {"allow api status", "; did you mean 'intentions allow'?"},
      {"alow web db", "; did you mean 'intentions allow'?"},
      {"restore FILE", "; did you mean 'snapshot restore' or 'backup restore'?"},
      {"restore backup FILE", "; did you mean 'backup restore'?"},
      {"list services", "; did you mean 'services list'?"},
      {"list nodes", "; did you mean 'nodes'?"},
      {"policy", "; did you mean 'acl policy'?"},
      {"list", "; see 'meshctl help all'"},
      {"restar", "; did you mean 'restart'?"},
      {"cluster join", "; or did you mean 'meshctl join'?"}};
  for (const auto& [line, ending] : cases) {
    const std::string message = usage_error(line);
    CAPTURE(message);
    EXPECT(message.ends_with(ending));
  }
  EXPECT(!has(usage_error("put password hunter2"), "hunter2"));
  EXPECT(!parse(std::vector<std::string>{""}, meshctl()).ok());
}

TEST_CASE("Consul's commands point to their equivalents") {
  EXPECT(has(usage_error("catalog services -tags"), "'catalog services'; use 'meshctl services list'\n"));
  EXPECT(has(usage_error("monitor"), "use 'meshctl logs'"));
  EXPECT(has(usage_error("config write web.hcl"), "use 'meshctl apply'"));
  EXPECT(has(usage_error("operator raft"), "see 'meshctl cluster --help'"));
  for (const Equivalent& row : meshctl().equivalents) {
    CAPTURE(row.consul);
    const std::string message = usage_error(row.consul);
    EXPECT(has(message, row.advice));
    EXPECT(has(message, "reference/migration.md"));
  }
}

TEST_CASE("advice names only commands that exist") {
  constexpr std::string_view kOpening = "'meshctl ";
  std::string text;
  for (const Equivalent& row : meshctl().equivalents) text += row.advice;
  for (const Topic& topic : meshctl().topics) text += topic.advice;
  for (std::size_t at = text.find(kOpening); at != std::string::npos; at = text.find(kOpening, at)) {
    at += kOpening.size();
    const std::string line = text.substr(at, text.find('\'', at) - at);
    CAPTURE(line);
    EXPECT((std::ranges::count(meshctl().commands, line, &Command::path) == 1 || parse_line(line).ok()));
  }
}

TEST_CASE("a plural noun alone lists") {
  for (const std::string_view noun : {"services", "intentions", "sessions", "certificates"})
    EXPECT_EQ(parse_line(noun).value().command->path, fmt::format("{} list", noun));
  EXPECT(parse_line("services --json").value().flags.contains("json"));
  EXPECT_EQ(parse_line("services --help").value().noun, "services");
  EXPECT(has(usage_error("services web"), "has no subcommand 'web'"));
  EXPECT(has(usage_error("cluster --json"), "needs a subcommand"));
}

TEST_CASE("completion takes the shell as an argument") {
  const auto output = [](std::string_view line) {
    Parsed parsed = parse_line(line).value();
    const Command& command = *parsed.command;
    Invocation run(std::move(parsed));
    const Status status = command.run(run);
    return status.ok() ? run.out() : status.error().message;
  };
  for (const std::string_view shell : {"bash", "zsh", "fish"}) {
    EXPECT_EQ(output(fmt::format("completion {}", shell)), completion_script(shell).value());
    EXPECT_EQ(output(fmt::format("completion --format {}", shell)), completion_script(shell).value());
  }
  EXPECT_EQ(output("completion"), completion_script("bash").value());
  EXPECT(has(output("completion tcsh"), "choose from bash, zsh, fish"));
  EXPECT(has(output("completion zsh --format fish"), "specify only one"));
}

TEST_CASE("shells and help topics are completed") {
  const auto complete = [](const std::vector<std::string>& words) { return completion_candidates(words); };
  EXPECT_EQ(complete({"completion", "z"}), "zsh\t\n");
  EXPECT(complete({"help", "moni"}).starts_with("monitoring\tHealth"));
  EXPECT_EQ(complete({"moni"}), "");
}

}  // namespace mesh::cli::finding_commands_test
