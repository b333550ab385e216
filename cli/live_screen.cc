#include "cli/live_screen.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdio>

#include "base/os/file.h"
#include "cli/terminal.h"

namespace mesh::cli {
namespace {

constexpr std::string_view kEnterLiveScreen = "\x1b[?1049h\x1b[?25l";
constexpr std::string_view kLeaveLiveScreen = "\x1b[0m\x1b[?25h\x1b[?1049l";
constexpr int kLiveScreenSignals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGTSTP};

// Safe in a signal handler. Nothing can be done if the terminal is gone.
void write_escape(std::string_view escape) {
  while (write(STDOUT_FILENO, escape.data(), escape.size()) < 0 && errno == EINTR) {
  }
}

// A signal that the caller ignores, as nohup does, stays ignored.
void set_screen_handler(int number, void (*handler)(int)) {
  struct sigaction action{};
  if (sigaction(number, nullptr, &action) != 0 || action.sa_handler == SIG_IGN) return;
  action = {};
  action.sa_handler = handler;
  action.sa_flags = SA_RESTART;
  sigaction(number, &action, nullptr);
}

void restore_screen_on_signal(int number) {
  const int saved_errno = errno;
  write_escape(kLeaveLiveScreen);
  if (number == SIGTSTP) {
    raise(SIGSTOP);
    write_escape(kEnterLiveScreen);
  } else {
    set_screen_handler(number, SIG_DFL);
    raise(number);  // delivered when this handler returns
  }
  errno = saved_errno;
}

}  // namespace

LiveScreen::LiveScreen() {
  for (const int number : kLiveScreenSignals) set_screen_handler(number, restore_screen_on_signal);
  write_escape(kEnterLiveScreen);
}

LiveScreen::~LiveScreen() {
  write_escape(kLeaveLiveScreen);
  for (const int number : kLiveScreenSignals) set_screen_handler(number, SIG_DFL);
}

Status LiveScreen::draw(std::string_view frame) {
  const std::size_t rows = terminal().rows;
  const auto lines = static_cast<std::size_t>(std::ranges::count(frame, '\n'));
  const std::size_t shown = rows > 1 && lines >= rows ? rows - 1 : lines;
  std::string out = "\x1b[H";
  for (std::size_t i = 0; i < shown; ++i) {
    const std::size_t end = frame.find('\n') + 1;
    out.append("\x1b[K").append(frame.substr(0, end));
    frame.remove_prefix(end);
  }
  out += "\x1b[J";
  if (shown < lines) out += paint(Tone::Dim, fmt::format("Lines not shown: {}", lines - shown));
  if (std::fwrite(out.data(), 1, out.size(), stdout) == out.size() && std::fflush(stdout) == 0) return {};
  return io_error("while printing", errno);
}

}  // namespace mesh::cli
