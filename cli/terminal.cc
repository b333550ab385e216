#include "cli/terminal.h"

#include <sys/ioctl.h>
#include <unistd.h>

#include "base/ascii.h"
#include "cli/command.h"

namespace mesh::cli {
namespace {

std::string_view tone_escape(Tone tone) {
  switch (tone) {
    case Tone::Good:
      return "\x1b[32m";
    case Tone::Warning:
      return "\x1b[33m";
    case Tone::Bad:
      return "\x1b[31m";
    case Tone::Dim:
      return "\x1b[2m";
    case Tone::Strong:
      return "\x1b[1m";
    case Tone::Plain:
      break;
  }
  return {};
}

}  // namespace

Terminal terminal() {
  Terminal found;
  if (isatty(STDOUT_FILENO) != 1) return found;
  const std::string type = environment_value("TERM");
  found.interactive = true;
  found.escapes = !type.empty() && type != "dumb";
  found.color = found.escapes && environment_value("NO_COLOR").empty();
  if (winsize size{}; ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) {
    found.columns = size.ws_col;
    found.rows = size.ws_row;
  }
  return found;
}

std::string paint(Tone tone, std::string_view text) { return paint(tone, text, terminal()); }

std::string paint(Tone tone, std::string_view text, const Terminal& target) {
  if (!target.color || tone == Tone::Plain || text.empty()) return std::string(text);
  return std::string(tone_escape(tone)).append(text).append("\x1b[0m");
}

std::string count_phrase(std::uint64_t count, std::string_view singular, std::string_view plural,
                         const Terminal& target) {
  return std::to_string(count).append(" ").append(count == 1 && target.interactive ? singular : plural);
}

Tone status_tone(std::string_view status) {
  for (const std::string_view word :
       {"passing", "ok", "alive", "healthy", "allow", "allowed", "active", "connected"})
    if (same_text(status, word)) return Tone::Good;
  for (const std::string_view word : {"warning", "warn", "leaving", "pending", "unknown"})
    if (same_text(status, word)) return Tone::Warning;
  for (const std::string_view word :
       {"critical", "fail", "failed", "failing", "error", "deny", "denied", "expired"})
    if (same_text(status, word)) return Tone::Bad;
  return Tone::Plain;
}

}  // namespace mesh::cli
