#include "cli/terminal.h"

#include "cli/completion.h"
#include "cli/output.h"
#include "tests/test.h"

namespace mesh::cli::terminal_test {

constexpr Terminal kColor{.interactive = true, .escapes = true, .color = true, .columns = 80};

Terminal window(std::size_t columns) { return {.interactive = true, .columns = columns}; }

Table checks() {
  Table table({"STATUS", "NODE", "OUTPUT"});
  table.order_on_terminal(RowOrder::WorstFirst);
  table.add({"passing", "a", "ok\n"});
  table.add({"critical", "b", "connection refused\r\nby peer"});
  return table;
}

TEST_CASE("a count of one is singular, except in a pipe") {
  EXPECT_EQ(count_phrase(1, "connection", "connections", window(80)), "1 connection");
  EXPECT_EQ(count_phrase(0, "connection", "connections", window(80)), "0 connections");
  EXPECT_EQ(count_phrase(1, "connection", "connections", Terminal{}), "1 connections");
}

TEST_CASE("a table in a pipe is not sorted, wrapped or colored") {
  EXPECT_EQ(checks().text(Terminal{}),
            "STATUS    NODE  OUTPUT\npassing   a     ok?\ncritical  b     connection refused??by peer\n");
}

TEST_CASE("a table on a terminal is worst first and wraps between words") {
  EXPECT_EQ(checks().text(window(34)),
            "STATUS    NODE  OUTPUT\ncritical  b     connection refused\n                by peer\npassing   "
            "a     ok\n");
  EXPECT_EQ(checks().text(window(0)), checks().text(window(200)));
}

TEST_CASE("a table that cannot be wrapped hides the columns it may, and otherwise becomes blocks") {
  Table table({"NAME", "ID"});
  table.add({"web", std::string(60, '1')});
  EXPECT_EQ(table.text(window(50)), "NAME  web\nID    " + std::string(60, '1') + "\n");
  table.allow_hiding({"ID"});
  EXPECT_EQ(table.text(window(50)), "NAME\nweb\nHidden: ID. Widen the window or use --json.\n");
}

TEST_CASE("no line is wider than a window that holds the longest word") {
  for (std::size_t columns = 18; columns < 50; ++columns) {
    CAPTURE(columns);
    const std::string text = checks().text(window(columns));
    for (std::size_t start = 0; start < text.size(); start = text.find('\n', start) + 1)
      EXPECT(text.find('\n', start) - start <= columns);
    for (const char* word : {"critical", "connection", "refused", "peer"})
      EXPECT(text.find(word) != text.npos);
  }
}

TEST_CASE("color and wide characters do not shift columns") {
  Table table({"STATUS", "NAME", "X"});
  table.add({"warning", "\xe6\x97\xa5\xe6\x9c\xac\xe8\xaa\x9e", "1"});
  EXPECT_EQ(table.text(kColor),
            "\x1b[1mSTATUS\x1b[0m   \x1b[1mNAME\x1b[0m    \x1b[1mX\x1b[0m\n"
            "\x1b[33mwarning\x1b[0m  \xe6\x97\xa5\xe6\x9c\xac\xe8\xaa\x9e  1\n");
  EXPECT_EQ(display_width("e\xcc\x81"), 1U);
  EXPECT_EQ(paint(Tone::Bad, "x", window(80)), "x");
}

TEST_CASE("a cell cannot send escapes to a terminal") {
  Table table({"NAME"});
  table.add({"\x1b[31m \xc2\x9b \x9b \xe2\x80\xae"});
  EXPECT_EQ(table.text(window(80)), "NAME\n?[31m ? ? ?\n");
}

TEST_CASE("completion offers commands, flags and their values") {
  const auto complete = [](const std::vector<std::string>& words) { return completion_candidates(words); };
  EXPECT_EQ(complete({"servi"}), "services\t\n");
  EXPECT(complete({"config", "ed"}).starts_with("edit\tEdit"));
  EXPECT(complete({"health", "--st"}).starts_with("--state\t"));
  EXPECT_EQ(complete({"health", "--state", "c"}), "critical\t\n");
  EXPECT_EQ(complete({"health", "--state=c"}), "--state=critical\t\n");
  EXPECT_EQ(complete({"config", "show", "--timeout", "1s", "service-sp"}), "service-splitter\t\n");
  EXPECT_EQ(complete({"apply", "-f", ""}), "");
  EXPECT_EQ(complete({"xyzzy", ""}), "");
  EXPECT_EQ(complete({}), "");
}

}  // namespace mesh::cli::terminal_test
