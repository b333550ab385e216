// How a log line looks: text for journald and people, JSON for collectors.
#include <fmt/compile.h>

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cmath>

#include "base/telemetry/log_format.h"
#include "base/text/short_text.h"
#include "base/text/utf8.h"

namespace mesh {
namespace {

constexpr std::string_view kCut = "...";
constexpr std::size_t kPriorityBytes = 3;  // "<6>", which is for the journal

// A line on the stack. Text that does not fit is discarded and leaves the buffer full, so append_bounded()
// removes that field.
class LineBuffer {
 public:
  using value_type = char;

  [[gnu::always_inline]] LineBuffer& append(std::string_view text) {
    const std::size_t start = std::exchange(size_, std::min(size_ + text.size(), sizeof bytes_));
    if (size_ < sizeof bytes_) copy_text(bytes_ + start, text);
    return *this;
  }
  void append(const char* first, const char* last) { append({first, last}); }
  void operator+=(std::string_view text) { append(text); }
  void push_back(char c) {
    if (size_ < sizeof bytes_) bytes_[size_++] = c;
  }
  void truncate(std::size_t bytes) { size_ = bytes; }
  [[nodiscard]] std::size_t size() const { return size_; }
  [[nodiscard]] std::string_view view() const { return {bytes_, size_}; }

 private:
  std::size_t size_ = 0;
  char bytes_[kLogLineBytesMax + 64];  // with room for the "cut" and "suppressed" fields
};

// sd-daemon(3): a line that starts with <N> has syslog priority N.
char journal_priority(LogLevel level) {
  switch (level) {
    case LogLevel::Debug: return '7';
    case LogLevel::Info: return '6';
    case LogLevel::Warn: return '4';
    case LogLevel::Error: return '3';
  }
  return '6';
}

constexpr auto is_plain_log_text = [](char c) { return c >= ' ' && c < 0x7f && c != '"' && c != '\\'; };

// Each request may have a line: no format is read when it is written.
template <class Number>
void append_log_number(LineBuffer& out, Number value) {
  char text[32];
  out.append(text, fmt::format_to(text, FMT_COMPILE("{}"), value));
}

// Appends text as the inside of a JSON string (RFC 8259 section 7), cut at kLogValueBytesMax bytes of input. Bytes that are
// no UTF-8 become U+FFFD. The text format quotes with the same rules.
void append_escaped(LineBuffer& out, std::string_view text) {
  std::string_view rest = text.substr(0, kLogValueBytesMax);
  while (!rest.empty()) {
    const auto plain = static_cast<std::size_t>(std::find_if_not(rest.begin(), rest.end(), is_plain_log_text) - rest.begin());
    out.append(rest.substr(0, plain));
    rest.remove_prefix(plain);
    if (rest.empty()) break;
    const std::size_t length = utf8_length(rest);
    if (length == 0) {
      out += "\xef\xbf\xbd";
      rest.remove_prefix(1);
      continue;
    }
    const char c = rest.front();
    if (c == '"' || c == '\\') {
      out.push_back('\\');
      out.push_back(c);
    } else if (c == '\n') {
      out += "\\n";
    } else if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) {
      fmt::format_to(std::back_inserter(out), "\\u{:04x}", static_cast<unsigned>(c));
    } else {
      out.append(rest.substr(0, length));
    }
    rest.remove_prefix(length);
  }
  if (text.size() > kLogValueBytesMax) out += kCut;
}

void append_log_string(LineBuffer& out, std::string_view text) {
  out.push_back('"');
  const auto special = [](TextWord word) { return word.control() | word.non_ascii() | word.equal('"') | word.equal('\\'); };
  if (text.size() > kLogValueBytesMax || any_word(text, special)) append_escaped(out, text);
  else out.append(text);
  out.push_back('"');
}

// A bare word needs no quotes in the text format.
bool is_bare(std::string_view text) {
  if (text.empty() || text.size() > kLogValueBytesMax) return false;
  for (char c : text)
    if (c <= ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '=') return false;
  return true;
}

double to_seconds(Duration d) { return static_cast<double>(d.count()) / 1e9; }

// JSON has no NaN and no infinity.
void append_json_number(LineBuffer& out, double value) {
  if (std::isfinite(value)) append_log_number(out, value);
  else out += "null";
}

// In the usual range, the exact decimal is also the shortest form of the double, and much cheaper to produce.
void append_json_seconds(LineBuffer& out, Duration d) {
  if (d == Duration{}) return out.push_back('0');
  if (d < microseconds(100) || d >= seconds(1'000'000)) return append_json_number(out, to_seconds(d));
  char text[24];
  char* const point = std::to_chars(text, text + 8, d / seconds(1)).ptr;
  char* end = std::to_chars(point, std::end(text), (seconds(1) + d % seconds(1)).count()).ptr;
  *point = '.';  // replaces the leading 1
  while (end[-1] == '0') --end;
  out.append(text, end == point + 1 ? point : end);
}

struct AppendTextValue {
  LineBuffer& out;
  void operator()(std::string_view text) const {
    if (is_bare(text)) out += text;
    else append_log_string(out, text);
  }
  void operator()(bool value) const { out += value ? "true" : "false"; }
  void operator()(Duration d) const { fmt::format_to(std::back_inserter(out), "{:.3f}s", to_seconds(d)); }
  template <class Number>
  void operator()(Number value) const {
    append_log_number(out, value);
  }
};

struct AppendJsonValue {
  LineBuffer& out;
  void operator()(std::string_view text) const { append_log_string(out, text); }
  void operator()(bool value) const { out += value ? "true" : "false"; }
  void operator()(double value) const { append_json_number(out, value); }
  void operator()(Duration d) const { append_json_seconds(out, d); }
  template <class Integer>
  void operator()(Integer value) const {
    append_log_number(out, value);
  }
};

// Appends one field and takes it back if the line would become longer than kLogLineBytesMax less what closes it.
template <class Append>
bool append_bounded(LineBuffer& line, Append append) {
  static constexpr std::size_t kReserveBytes = 32;
  const std::size_t before = line.size();
  append();
  if (line.size() + kReserveBytes <= kLogLineBytesMax) return true;
  line.truncate(before);
  return false;
}

std::string_view upper_name(LogLevel level) {
  switch (level) {
    case LogLevel::Debug: return "DEBUG";
    case LogLevel::Info: return "INFO";
    case LogLevel::Warn: return "WARN";
    case LogLevel::Error: return "ERROR";
  }
  return "UNKNOWN";
}

// RFC 3339 in UTC with milliseconds. Valid until the thread's next call.
std::string_view log_timestamp(WallTime time) {
  thread_local milliseconds cached = milliseconds::min();
  thread_local char text[64];
  thread_local const char* end = nullptr;
  const auto now = floor<milliseconds>(time.time_since_epoch());
  if (std::exchange(cached, now) == now) return {text, end};
  const auto days = floor<std::chrono::days>(now);
  const std::chrono::year_month_day date{std::chrono::sys_days(days)};
  const std::chrono::hh_mm_ss clock(now - days);
  end = fmt::format_to(text, FMT_COMPILE("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:03}Z"), int(date.year()), unsigned(date.month()), unsigned(date.day()),
                       clock.hours().count(), clock.minutes().count(), clock.seconds().count(), clock.subseconds().count());
  return {text, end};
}

}  // namespace

std::string format_log_text(const LogLine& line, std::initializer_list<LogField> fields) {
  LineBuffer out;
  for (const char c : {'<', journal_priority(line.level), '>'}) out.push_back(c);
  append_escaped(out, line.message);
  for (const LogField& field : fields) {
    const bool fits = append_bounded(out, [&] {
      fmt::format_to(std::back_inserter(out), " {}=", field.key());
      std::visit(AppendTextValue{out}, field.value());
    });
    if (fits) continue;
    out += " cut=true";
    break;
  }
  if (line.suppressed > 0) fmt::format_to(std::back_inserter(out), " suppressed={}", line.suppressed);
  return std::string(out.view());
}

std::string format_log_terminal(const LogLine& line, std::initializer_list<LogField> fields) {
  return fmt::format("{} [{}] {}", log_timestamp(line.time), upper_name(line.level), format_log_text(line, fields).substr(kPriorityBytes));
}

static void append_json_line(LineBuffer& out, const LogLine& line, std::initializer_list<LogField> fields) {
  out.append(R"({"ts":")").append(log_timestamp(line.time));
  out.append(R"(","level":")").append(log_level_name(line.level)).append(R"(","msg":)");
  append_log_string(out, line.message);
  for (const LogField& field : fields) {
    const bool fits = append_bounded(out, [&] {
      out.push_back(',');
      append_log_string(out, field.key());
      out.push_back(':');
      std::visit(AppendJsonValue{out}, field.value());
    });
    if (fits) continue;
    out += R"(,"cut":true)";
    break;
  }
  if (line.suppressed > 0) fmt::format_to(std::back_inserter(out), R"(,"suppressed":{})", line.suppressed);
  out.push_back('}');
}

std::string format_log_json(const LogLine& line, std::initializer_list<LogField> fields) {
  LineBuffer out;
  append_json_line(out, line, fields);
  return std::string(out.view());
}

void log_detail::write_json(LogSink& sink, const LogLine& line, std::initializer_list<LogField> fields) {
  LineBuffer out;
  append_json_line(out, line, fields);
  sink.write(line.level, out.view());
}

}  // namespace mesh
