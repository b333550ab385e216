// What meshctl prints: tables for people, JSON for programs. Main thread only.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/text/yaml_writer.h"
#include "cli/table_layout.h"
#include "cli/terminal.h"

namespace mesh::cli {

// Columns padded to their widest cell, two spaces apart, no trailing blanks. Control characters in cells are shown as
// '?', so that a name from the network cannot steer a terminal. Programs parse this format, so it must not change.
// On a terminal, the table is instead sorted, colored and fitted to the window: see table_layout.h.
class Table {
 public:
  explicit Table(std::vector<std::string> heads) { table_.heads = std::move(heads); }

  // REQUIRES as many cells as heads, and no more tones. A cell without a tone gets its status_tone() if its column is
  // STATUS, STATE, ACTION or RESULT.
  void add(std::vector<std::string> cells, std::vector<Tone> tones = {});

  void order_on_terminal(RowOrder order) { table_.order = order; }
  // The columns that a narrow terminal may hide, least important first.
  void allow_hiding(std::vector<std::string> heads) { table_.hideable = std::move(heads); }

  // For standard output.
  [[nodiscard]] std::string text() const;
  [[nodiscard]] std::string text(const Terminal& target) const;

 private:
  TableContent table_;
};

[[nodiscard]] std::string printable(std::string_view text);

// Writes to standard error, so that --json output stays JSON.
void print_warnings(const std::vector<std::string>& warnings);

}  // namespace mesh::cli
