// Lays out tables and notes for a terminal. Pure; any thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "cli/terminal.h"

namespace mesh::cli {

enum class RowOrder {
  AsAdded,
  ByName,      // by the first two columns
  WorstFirst,  // rows with a Bad cell, then rows with a Warning cell; then by text
};

struct TableRow {
  std::vector<std::string> cells;  // untrusted text
  std::vector<Tone> tones;         // one for each cell
};

struct TableContent {
  std::vector<std::string> heads;
  std::vector<TableRow> rows;
  RowOrder order = RowOrder::AsAdded;
  std::vector<std::string> hideable;  // heads, least important first
};

// Fits the table to the window without breaking a word or truncating a cell. It wraps cells at spaces and
// commas. If that is not enough, it hides columns in `hideable` and names them in a note. If the table is
// still too wide, it prints each row as a block with one line for each column.
[[nodiscard]] std::string layout_table(TableContent table, const Terminal& target);

// Wraps a paragraph of untrusted text. The result is empty or ends with a newline.
[[nodiscard]] std::string layout_note(std::string_view text, Tone tone, const Terminal& target);

// The terminal columns that text without escapes occupies. East Asian characters and emoji take two.
[[nodiscard]] std::size_t display_width(std::string_view text);

}  // namespace mesh::cli
