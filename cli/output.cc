#include "cli/output.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "base/ascii.h"
#include "base/check.h"
#include "base/text/json.h"

namespace mesh::cli {
namespace {

// Terminal columns of UTF-8 text: bytes that are not continuation bytes. Wide characters count as one.
std::size_t columns(std::string_view text) {
  return static_cast<std::size_t>(
      std::count_if(text.begin(), text.end(), [](char c) { return (static_cast<unsigned char>(c) & 0xc0) != 0x80; }));
}

void append_row(std::string& out, const std::vector<std::string>& cells, const std::vector<std::size_t>& widths) {
  std::string line;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    line += cells[i];
    if (i + 1 < cells.size()) line.append(widths[i] - columns(cells[i]) + 2, ' ');
  }
  line.erase(line.find_last_not_of(' ') + 1);
  out += line + '\n';
}

}  // namespace

std::string printable(std::string_view text) {
  std::string out(text);
  for (char& c : out) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte < 0x20 || byte == 0x7f) c = '?';
  }
  // In UTF-8: the controls of C1, which terminals obey, and those that turn the direction of writing.
  for (const auto& [first, last] : {std::pair<std::string_view, std::string_view>("\u0080", "\u009f"), {"\xe2\x80\xaa", "\xe2\x80\xae"}, {"\xe2\x81\xa6", "\xe2\x81\xa9"}})
    for (std::size_t at = out.find(first.front()); at != out.npos; at = out.find(first.front(), at + 1))
      if (const auto one = std::string_view(out).substr(at, first.size()); one >= first && one <= last) out.replace(at, first.size(), "?");
  return out;
}

void Table::add(std::vector<std::string> cells, std::vector<Tone> tones) {
  CHECK(cells.size() == table_.heads.size() && tones.size() <= cells.size(), "{} cells for {} columns", cells.size(), table_.heads.size());
  for (std::size_t i = tones.size(); i < cells.size(); ++i) {
    const std::string& head = table_.heads[i];
    const bool is_status = head == "STATUS" || head == "STATE" || head == "ACTION" || head == "RESULT";
    tones.push_back(is_status ? status_tone(cells[i]) : Tone::Plain);
  }
  table_.rows.push_back({std::move(cells), std::move(tones)});
}

std::string Table::text() const { return text(terminal()); }

std::string Table::text(const Terminal& target) const {
  if (target.interactive) return layout_table(table_, target);
  std::vector<std::vector<std::string>> lines{table_.heads};
  for (const TableRow& row : table_.rows) {
    lines.emplace_back();
    for (const std::string& cell : row.cells) lines.back().push_back(printable(cell));
  }
  std::vector<std::size_t> widths(table_.heads.size());
  for (const auto& line : lines)
    for (std::size_t i = 0; i < widths.size(); ++i) widths[i] = std::max(widths[i], columns(line[i]));
  std::string out;
  for (const auto& line : lines) append_row(out, line, widths);
  return out;
}

void print_warnings(const std::vector<std::string>& warnings) {
  for (const std::string& warning : warnings) (void)std::fputs(("warning: " + printable(warning) + "\n").c_str(), stderr);
}

}  // namespace mesh::cli
