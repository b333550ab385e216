#include "cli/table_layout.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <span>

#include "base/text/utf8.h"
#include "cli/output.h"

namespace mesh::cli {
namespace {

constexpr std::size_t kColumnGap = 2;

struct CodePointRange {
  char32_t first;
  char32_t last;
};

// The main blocks of Unicode's combining and wide characters. wcwidth() would depend on an installed locale.
constexpr CodePointRange kZeroWidthRanges[] = {{0x0300, 0x036f}, {0x1ab0, 0x1aff}, {0x1dc0, 0x1dff},
                                               {0x200b, 0x200f}, {0x20d0, 0x20ff}, {0xfe00, 0xfe0f},
                                               {0xfe20, 0xfe2f}};
constexpr CodePointRange kDoubleWidthRanges[] = {{0x1100, 0x115f},   {0x2705, 0x2705},  {0x274c, 0x274c},
                                                 {0x2e80, 0xa4cf},   {0xac00, 0xd7a3},  {0xf900, 0xfaff},
                                                 {0xfe30, 0xfe6f},   {0xff00, 0xff60},  {0xffe0, 0xffe6},
                                                 {0x1f300, 0x1faff}, {0x20000, 0x3fffd}};

// REQUIRES one valid UTF-8 sequence of two or more bytes.
std::size_t character_width(std::string_view sequence) {
  char32_t code = static_cast<unsigned char>(sequence.front()) & (0x7fU >> sequence.size());
  for (const char byte : sequence.substr(1)) code = (code << 6U) | (static_cast<unsigned char>(byte) & 0x3fU);
  const auto contains = [code](CodePointRange range) { return range.first <= code && code <= range.last; };
  if (std::ranges::any_of(kZeroWidthRanges, contains)) return 0;
  return std::ranges::any_of(kDoubleWidthRanges, contains) ? 2 : 1;
}

// Turns line breaks and tabs into single spaces, and other controls and invalid UTF-8 into '?'.
std::string single_line(std::string_view text) {
  std::string line;
  while (!text.empty()) {
    const std::size_t length = utf8_length(text);
    if (text.front() == '\n' || text.front() == '\r' || text.front() == '\t') {
      if (!line.empty() && line.back() != ' ') line += ' ';
    } else {
      line += length == 0 ? std::string_view("?") : text.substr(0, length);
    }
    text.remove_prefix(std::max<std::size_t>(length, 1));
  }
  line.erase(line.find_last_not_of(' ') + 1);
  return printable(line);
}

// Breaks after spaces and commas. A word that is wider than `width` gets a line to itself. Never empty.
std::vector<std::string> wrap_words(std::string_view text, std::size_t width) {
  std::vector<std::string> lines(1);
  std::size_t used = 0;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find_first_of(" ,"), text.size() - 1) + 1;
    const std::string_view word = text.substr(0, end);
    const std::size_t size = display_width(word);
    const std::size_t visible = word.ends_with(' ') ? size - 1 : size;
    if (used > 0 && visible > 0 && used + visible > width) {
      lines.emplace_back();
      used = 0;
    }
    lines.back() += word;
    used += size;
    text.remove_prefix(end);
  }
  for (std::string& line : lines) line.erase(line.find_last_not_of(' ') + 1);
  return lines;
}

int row_severity(const TableRow& row) {
  if (std::ranges::count(row.tones, Tone::Bad) != 0) return 2;
  return std::ranges::count(row.tones, Tone::Warning) != 0 ? 1 : 0;
}

void sort_table_rows(TableContent& table) {
  if (table.order == RowOrder::AsAdded) return;
  const bool worst_first = table.order == RowOrder::WorstFirst;
  const std::size_t keys = worst_first ? table.heads.size() : std::min<std::size_t>(table.heads.size(), 2);
  std::stable_sort(table.rows.begin(), table.rows.end(), [&](const TableRow& a, const TableRow& b) {
    if (worst_first && row_severity(a) != row_severity(b)) return row_severity(a) > row_severity(b);
    return std::ranges::lexicographical_compare(std::span(a.cells).first(keys),
                                                std::span(b.cells).first(keys));
  });
}

struct ColumnLayout {
  std::size_t index = 0;
  std::size_t width = 0;
  std::size_t width_min = 0;  // of the widest word
};

ColumnLayout measure_column(const TableContent& table, std::size_t index) {
  ColumnLayout column{.index = index};
  const auto measure = [&column](std::string_view text) {
    column.width = std::max(column.width, display_width(text));
    for (const std::string& word : wrap_words(text, 0))
      column.width_min = std::max(column.width_min, display_width(word));
  };
  measure(table.heads[index]);
  for (const TableRow& row : table.rows) measure(row.cells[index]);
  return column;
}

std::size_t total_width(const std::vector<ColumnLayout>& layout, std::size_t ColumnLayout::* width) {
  std::size_t total = 0;
  for (const ColumnLayout& column : layout) total += column.*width + kColumnGap;
  return total - std::min(total, kColumnGap);
}

// Narrows the widest columns first. REQUIRES that the minimum widths fit.
void shrink_columns(std::vector<ColumnLayout>& layout, std::size_t room) {
  const auto shrinkable = [](const ColumnLayout& column) {
    return column.width > column.width_min ? column.width : 0;
  };
  for (std::size_t total = total_width(layout, &ColumnLayout::width); total > room; --total)
    --std::ranges::max_element(layout, {}, shrinkable)->width;
}

std::string aligned_row(const TableRow& row, const std::vector<ColumnLayout>& layout,
                        const Terminal& target) {
  std::vector<std::vector<std::string>> cells;
  std::size_t height = 0;
  for (const ColumnLayout& column : layout) {
    cells.push_back(wrap_words(row.cells[column.index], column.width));
    height = std::max(height, cells.back().size());
  }
  std::string out;
  for (std::size_t y = 0; y < height; ++y) {
    std::string line;
    for (std::size_t x = 0; x < layout.size(); ++x) {
      const std::string_view part = y < cells[x].size() ? std::string_view(cells[x][y]) : std::string_view();
      line += paint(row.tones[layout[x].index], part, target);
      line.append(layout[x].width - std::min(layout[x].width, display_width(part)) + kColumnGap, ' ');
    }
    line.erase(line.find_last_not_of(' ') + 1);
    out += line + '\n';
  }
  return out;
}

std::string stacked_rows(const TableContent& table, const Terminal& target) {
  if (table.rows.empty())
    return layout_note(fmt::format("{}", fmt::join(table.heads, "  ")), Tone::Strong, target);
  std::size_t indent = 0;
  for (const std::string& head : table.heads) indent = std::max(indent, display_width(head) + kColumnGap);
  std::string out;
  for (const TableRow& row : table.rows) {
    if (!out.empty()) out += '\n';
    for (std::size_t i = 0; i < table.heads.size(); ++i) {
      if (row.cells[i].empty()) continue;
      out += paint(Tone::Strong, table.heads[i], target);
      std::size_t padding = indent - display_width(table.heads[i]);
      for (const std::string& part :
           wrap_words(row.cells[i], target.columns - std::min(target.columns, indent))) {
        out.append(padding, ' ').append(paint(row.tones[i], part, target)).append("\n");
        padding = indent;
      }
    }
  }
  return out;
}

std::size_t window_width(const Terminal& target) { return target.columns == 0 ? SIZE_MAX : target.columns; }

}  // namespace

std::string layout_table(TableContent table, const Terminal& target) {
  for (TableRow& row : table.rows)
    for (std::string& text : row.cells) text = single_line(text);
  sort_table_rows(table);
  std::vector<ColumnLayout> layout;
  for (std::size_t i = 0; i < table.heads.size(); ++i) layout.push_back(measure_column(table, i));

  const std::size_t room = window_width(target);
  const auto fits = [&] { return total_width(layout, &ColumnLayout::width_min) <= room; };
  std::vector<std::string> hidden;
  for (const std::string& head : table.hideable) {
    if (fits()) break;
    std::erase_if(layout, [&](const ColumnLayout& column) { return table.heads[column.index] == head; });
    hidden.push_back(head);
  }
  if (!fits()) return stacked_rows(table, target);
  shrink_columns(layout, room);

  std::string out =
      aligned_row({table.heads, std::vector<Tone>(table.heads.size(), Tone::Strong)}, layout, target);
  for (const TableRow& row : table.rows) out += aligned_row(row, layout, target);
  if (hidden.empty()) return out;
  return out +
         layout_note(fmt::format("Hidden: {}. Widen the window or use --json.", fmt::join(hidden, ", ")),
                     Tone::Dim, target);
}

std::string layout_note(std::string_view text, Tone tone, const Terminal& target) {
  if (text.empty()) return {};
  std::string out;
  for (const std::string& line : wrap_words(single_line(text), window_width(target)))
    out += paint(tone, line, target) + '\n';
  return out;
}

std::size_t display_width(std::string_view text) {
  std::size_t width = 0;
  while (!text.empty()) {
    const std::size_t length = std::max<std::size_t>(utf8_length(text), 1);
    width += length == 1 ? 1 : character_width(text.substr(0, length));
    text.remove_prefix(length);
  }
  return width;
}

}  // namespace mesh::cli
