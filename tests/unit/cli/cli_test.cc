#include <algorithm>
#include <iomanip>

#include "cli/client.h"
#include "cli/command.h"
#include "cli/commands/commands.h"
#include "cli/help.h"
#include "cli/hints.h"
#include "cli/output.h"
#include "tests/test.h"

namespace mesh::cli::cli_test {

Result<Parsed> parse_words(std::vector<std::string> words) { return parse(words, meshctl()); }

bool has(const std::string& text, std::string_view part) { return text.find(part) != std::string::npos; }

TEST_CASE("an unknown name comes with the nearest known name") {
  const std::vector<std::string_view> known{"orders", "reports"};
  EXPECT_EQ(unknown_name_warning("service", "Orders", known), "");
  EXPECT(unknown_name_warning("service", "reprots", known).ends_with("did you mean 'reports'?"));
  EXPECT(!has(unknown_name_warning("service", "billing", known), "did you mean"));
}

TEST_CASE("recent failures are described by their share and reason codes") {
  EXPECT_EQ(describe_failures(parse_json(R"({"Total":{"Failed":1}})").value()), "");
  const auto history = parse_json(R"({"Total":{"Errors":0.15},"Groups":[
      {"Name":"CONNECT_REFUSED","Errors":1},{"Name":"CONNECTED","Errors":0}]})");
  EXPECT_EQ(describe_failures(history.value()), "15% of these calls failed in the last minute (CONNECT_REFUSED)");
}

TEST_CASE("an instance is failing if a tenth of its attempts fail, even if retries hide them") {
  const auto history = parse_json(R"json({"Total":{"Calls":10},"Groups":[
      {"Name":"b/api-1","Calls":0.5,"Errors":1},{"Name":"c/api-2","Calls":1,"Retried":1},
      {"Name":"d/api-3","Calls":8,"Errors":0.01},{"Name":"(other)","Calls":0.5,"Errors":1}]})json");
  const auto failing = find_failing_instances(history.value());
  REQUIRE_EQ(failing.size(), 2U);
  EXPECT_EQ(failing[0].name, "api-1 on b");
  EXPECT_EQ(failing[0].evidence, "100% of the attempts on it failed in the last minute, and it handled 5% of the calls");
  EXPECT(failing[1].evidence.starts_with("50% "));
  const auto despite_revocations = find_failing_instances(history.value(), 0.5);
  REQUIRE_EQ(despite_revocations.size(), 1U);
  EXPECT_EQ(despite_revocations[0].name, "api-2 on c");
}

TEST_CASE("a command line is parsed by the table") {
  const Parsed parsed = parse_words({"kv", "put", "a/b", "1", "--cas", "7", "--json"}).value();
  EXPECT_EQ(parsed.command->path, "kv put");
  EXPECT_EQ(parsed.arguments, std::vector<std::string>{"a/b", "1"});
  EXPECT_EQ(parsed.flags.find("cas")->second, std::vector<std::string>{"7"});
  EXPECT(parsed.flags.contains("json"));
}

TEST_CASE("values may begin with a dash after --, and flags take --name=value") {
  EXPECT_EQ(parse_words({"kv", "put", "a", "--", "-1"}).value().arguments, std::vector<std::string>{"a", "-1"});
  EXPECT_EQ(parse_words({"health", "--state=critical"}).value().flags.find("state")->second.back(), "critical");
}

TEST_CASE("what is mistyped gets its near miss") {
  const struct {
    std::vector<std::string> words;
    std::string_view told;
  } cases[] = {
      {{"servces", "list"}, "did you mean 'services'?"},
      {{"services", "lits"}, "did you mean 'list'?"},
      {{"nodes", "--jsn"}, "did you mean '--json'?"},
      {{"token"}, "needs a subcommand: join, list, revoke"},
      {{"kv", "get"}, "'kv get' needs KEY"},
      {{"nodes", "extra"}, "does not take the argument 'extra'"},
      {{"services", "xyzzy"}, "choose from list, import, show, register, deregister"},
      {{"nodes", "--xyzzy"}, "see 'meshctl nodes --help'"},
      {{"health", "--state", "bad"}, "'bad' is not one of any, passing, warning, critical"},
      {{"health", "--state", "critcal"}, "did you mean 'critical'?"},
      {{"health", "--state"}, "STATE missing"},
      {{"xyzzy"}, "unknown command 'xyzzy'; see 'meshctl --help'"},
      {{"--json", "members"}, "the command comes first, then its flags: 'meshctl COMMAND --json'"},
      {{"services", "list", "--version"}, "has no flag '--version'"},
  };
  for (const auto& row : cases) {
    const auto parsed = parse_words(row.words);
    REQUIRE(!parsed.ok());
    EXPECT_EQ(exit_of(parsed.error().code), Exit::Usage);
    CAPTURE(error_text(parsed));
    EXPECT(has(error_text(parsed), row.told));
  }
}

TEST_CASE("help is asked for before and after a command") {
  EXPECT(parse_words({}).value().help);
  EXPECT(parse_words({"--help"}).value().help);
  const Parsed parsed = parse_words({"kv", "get", "--help"}).value();  // KEY is missing, which does not matter
  EXPECT(parsed.help);
  EXPECT_EQ(parsed.command->path, "kv get");
}

TEST_CASE("a noun's help shows its verbs, and help may be the first word") {
  for (const std::vector<std::string>& words : {std::vector<std::string>{"kv", "--help"}, {"kv", "-h"}, {"kv", "help"}, {"help", "kv"}}) {
    const auto parsed = parse_words(words);
    REQUIRE(parsed.ok());
    EXPECT(parsed->help);
    EXPECT_EQ(parsed->noun, "kv");
  }
  const std::string text = overview_text(meshctl(), "kv");
  EXPECT(has(text, "kv get"));
  EXPECT(!has(text, "services list"));
  EXPECT_EQ(parse_words({"help", "kv", "get"}).value().command->path, "kv get");
  EXPECT_EQ(parse_words({"help", "xyzzy"}).value().noun, "");
  EXPECT_EQ(parse_words({"kv", "get", "help"}).value().arguments, std::vector<std::string>{"help"});
  EXPECT_EQ(parse_words({"--version"}).value().command->path, "version");
}

TEST_CASE("every command has a summary, an example that parses, and something to run") {
  for (const Command& command : meshctl().commands) {
    CAPTURE(command.path);
    EXPECT(!command.summary.empty());
    const bool runs = command.run != nullptr;
    EXPECT(runs);
    REQUIRE(!command.examples.empty());
    std::vector<std::string> words;
    std::istringstream stream{std::string(command.examples.front().command)};
    for (std::string word; stream >> std::quoted(word, '\'') && word != ">" && !word.starts_with('<');) words.push_back(word);
    REQUIRE_EQ(words.front(), "meshctl");
    words.erase(words.begin());
    EXPECT(parse_words(words).ok());
  }
}

TEST_CASE("the texts made from the table name every command") {
  for (const Command& command : meshctl().commands) {
    EXPECT(has(overview_text(meshctl(), kAllCommands), command.path));
    EXPECT(has(bash_completion(meshctl()), command.path));
    EXPECT(has(command_text(meshctl(), command), usage_line(meshctl(), command)));
  }
  EXPECT(has(man_page(meshctl()), ".SH \"EXIT STATUS\""));
}

TEST_CASE("the reference has every synopsis and description") {
  const std::string page = markdown(meshctl());
  for (const Command& command : meshctl().commands) {
    CAPTURE(command.path);
    EXPECT(has(page, fmt::format("# {}\n\n`{}`\n\n{}", command.path, usage_line(meshctl(), command), command.summary)));
    for (const Argument& argument : command.arguments) EXPECT(has(page, argument.help));
    for (const Flag& flag : command.flags) EXPECT(has(page, flag.help));
  }
}

TEST_CASE("the reference repeats a description only after the flag had another meaning") {
  const Flag usual{.name = "node", .value = "NAME", .help = "usual"};
  const Flag special{.name = "node", .value = "NAME", .help = "special"};
  Program program{.name = "p", .summary = "", .exit_status = "", .common = {}, .commands = {}};
  for (const std::string_view path : {"a", "b", "c one", "c two", "c three", "d"})
    program.commands.push_back(
        {.path = path, .summary = "S", .flags = {path == "c one" || path == "c two" ? special : usual}});
  const std::string page = markdown(program);
  EXPECT(has(page, "synopsis shows them:\n\n- `--node NAME`: usual\n"));
  EXPECT(has(page, "`p a [--node NAME]`\n\nS.\n\n## b"));
  EXPECT(has(page, "`p c one [--node NAME]`\n\nS.\n\n- `--node NAME`: special\n"));
  EXPECT(has(page, "`p c two [--node NAME]`\n\nS.\n\n### c three"));
  EXPECT(has(page, "`p c three [--node NAME]`\n\nS.\n\n- `--node NAME`: usual\n"));
  EXPECT(page.ends_with("`p d [--node NAME]`\n\nS.\n"));
}

TEST_CASE("a command's help describes --timeout once, with that command's default") {
  const std::map<std::string_view, std::string_view> defaults{
      {"restart", "7m"}, {"wait", "1m"}, {"join", "30s"}, {"snapshot save", "10m"}, {"migrate sync", "1m"}, {"kv get", "10s"}};
  for (const Command& command : meshctl().commands) {
    CAPTURE(command.path);
    const std::string text = command_text(meshctl(), command);
    const std::size_t row = text.find("\n  --timeout TIME");
    REQUIRE(row != std::string::npos);
    EXPECT_EQ(row, text.rfind("\n  --timeout TIME"));
    if (!defaults.contains(command.path)) continue;
    std::istringstream words(text.substr(text.find("(default:", row)));
    std::string label, value;
    words >> label >> value;
    EXPECT(value.starts_with(defaults.at(command.path)));
  }
  EXPECT_EQ(parse_words({"restart", "--timeout", "1s"}).value().flags.find("timeout")->second, std::vector<std::string>{"1s"});
}

TEST_CASE("the overview fits 80 columns and 30 lines, and points to the manual") {
  const std::string text = overview_text(meshctl());
  EXPECT(std::count(text.begin(), text.end(), '\n') <= 30);
  EXPECT(has(text, "/usr/share/doc/meshd/docs/"));
  std::istringstream lines(text + overview_text(meshctl(), parse_words({"help", "all"}).value().noun));
  for (std::string line; std::getline(lines, line);) {
    CAPTURE(line);
    EXPECT(line.size() <= 80);
  }
  EXPECT(has(lines.str(), "acl token create"));
}

TEST_CASE("every command is under one topic of the overview, and in the help of its first word") {
  for (const Command& command : meshctl().commands) {
    CAPTURE(command.path);
    const std::string noun(command.path.substr(0, command.path.find(' ')));
    std::ptrdiff_t listed = 0;
    for (const Topic& topic : meshctl().topics) listed += std::count(topic.nouns.begin(), topic.nouns.end(), noun);
    EXPECT_EQ(listed, 1);
    const Parsed help = parse_words({noun, "--help"}).value();
    EXPECT(has(help.command ? command_text(meshctl(), *help.command) : overview_text(meshctl(), help.noun), command.path));
  }
}

TEST_CASE("a line of help that starts with a quote is not a roff request") {
  const Program program{.name = "x", .summary = "a\n'b'\n.c", .exit_status = "", .common = {}, .commands = {}};
  EXPECT(has(man_page(program), "a\n\\&'b'\n\\&.c"));
}

TEST_CASE("the manual page of a command is in section 1, that of a daemon in section 8") {
  EXPECT(completion_text(meshctl(), "man").starts_with(".TH MESHCTL 1\n"));
  Program daemon = meshctl();
  daemon.manual_section = 8;
  EXPECT(completion_text(daemon, "man").starts_with(".TH MESHCTL 8\n"));
}

TEST_CASE("a table pads its columns and shows no control characters") {
  Table table({"NAME", "X"});
  table.add({"a\x1b[2J", "1"});
  table.add({"h\xc3\xb6hle", "22"});
  EXPECT_EQ(table.text(Terminal{}), "NAME   X\na?[2J  1\nh\xc3\xb6hle  22\n");
}

TEST_CASE("a server that is not heard of is in trouble, whatever else is wrong with it") {
  const struct {
    std::string_view server, heard, trouble;
  } cases[] = {
      {R"({"Role": "leader", "Trouble": ""})", "-", "-"},
      {R"({"Role": "voter", "Trouble": ""})", "not known", "-"},
      {R"({"Role": "voter", "LastContact": "41.234567ms", "Trouble": ""})", "41ms ago", "-"},
      {R"({"Role": "voter", "LastContact": "3s", "Trouble": "log damaged"})", "3s ago", "log damaged"},
      {R"({"Role": "voter", "LastContact": "12.345678901s", "Trouble": ""})", "12s ago", "no contact for 12s"},
      {R"({"Role": "voter", "LastContact": "1m2.5s", "Trouble": "older release"})", "1m2s ago", "older release, no contact for 1m2s"},
  };
  for (const auto& row : cases) {
    const JsonValue server = parse_json(row.server).value();
    EXPECT_EQ(heard_cell(server), row.heard);
    EXPECT_EQ(trouble_cell(server), row.trouble);
  }
}

TEST_CASE("a path segment is escaped") {
  EXPECT_EQ(url_escape("a b/c?d"), "a%20b%2Fc%3Fd");
  EXPECT_EQ(url_escape("a b/c", "/"), "a%20b/c");
}

TEST_CASE("an address that is none is refused before anything is sent") {
  for (const char* address : {"nonsense", "ftp://a:1", "https://a/v1", "https://user@a", "a:x", "unix:80"})
    EXPECT_EQ(outcome_of(Client::make({.address = address})), Code::Invalid);
}

TEST_CASE("an address has one canonical form, which names its saved login") {
  for (const char* address : {"127.0.0.1:1", "localhost:1", "http://localhost:1/"}) EXPECT_EQ(Client::make({.address = address}).value()->agent(), "127.0.0.1:1");
  for (const char* address : {"Mesh.invalid:80", "http://mesh.invalid"}) EXPECT_EQ(Client::make({.address = address}).value()->agent(), "http://mesh.invalid:80");
}

}  // namespace mesh::cli::cli_test
