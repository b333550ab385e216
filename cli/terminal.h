// What meshctl knows about the terminal on its standard output. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace mesh::cli {

enum class Tone { Plain, Good, Warning, Bad, Dim, Strong };

// The default describes a pipe or a file.
struct Terminal {
  bool interactive = false;  // output is for a person, and its format may change
  bool escapes = false;      // the cursor can be moved: TERM is set and is not "dumb"
  bool color = false;        // `escapes`, and NO_COLOR is unset or empty
  std::size_t columns = 0;   // zero if unknown
  std::size_t rows = 0;      // zero if unknown
};

// Describes standard output, with the current window size.
[[nodiscard]] Terminal terminal();

// Returns `text` unchanged unless standard output is a terminal that wants color. Apply printable() first to
// text from the network. Do not paint table cells: pass their tones to Table::add().
[[nodiscard]] std::string paint(Tone tone, std::string_view text);
[[nodiscard]] std::string paint(Tone tone, std::string_view text, const Terminal& target);

// "1 connection" or "2 connections". A pipe always gets `plural`, because programs parse it.
[[nodiscard]] std::string count_phrase(std::uint64_t count, std::string_view singular,
                                       std::string_view plural, const Terminal& target = terminal());

// The tone of a status word such as "passing", "warning" or "failed". Plain for any other text.
[[nodiscard]] Tone status_tone(std::string_view status);

}  // namespace mesh::cli
