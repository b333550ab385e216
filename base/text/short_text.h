// Copies and scans of short strings, several bytes at a time. For header names and log fields, a call to the
// C library costs more than the work itself. Nothing reads outside the string. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace mesh {

// Requires a size between one and two times the width.
template <std::size_t kWidth>
[[gnu::always_inline]] inline void copy_ends(char* to, std::string_view text) {
  std::memcpy(to, text.data(), kWidth);
  std::memcpy(to + text.size() - kWidth, text.data() + text.size() - kWidth, kWidth);
}

// Not inlined, because GCC at -Og would warn that this branch reads past a short literal.
[[gnu::noinline]] inline void copy_long(char* to, std::string_view text) {
  std::memcpy(to, text.data(), text.size());
}

// Returns the end of the copy. The ranges must not overlap.
[[gnu::always_inline]] inline char* copy_text(char* to, std::string_view text) {
  const std::size_t size = text.size();
  if (size > 32)
    copy_long(to, text);
  else if (size >= 16)
    copy_ends<16>(to, text);
  else if (size >= 8)
    copy_ends<8>(to, text);
  else if (size >= 4)
    copy_ends<4>(to, text);
  else if (size >= 2)
    copy_ends<2>(to, text);
  else if (size == 1)
    *to = text.front();
  return to + size;
}

// Eight characters. Each test returns nonzero if any of them matches.
struct TextWord {
  static constexpr std::uint64_t kOnes = 0x0101010101010101;
  static constexpr std::uint64_t kHighBits = kOnes * 0x80;

  static TextWord at(const char* text) {
    TextWord word{};
    std::memcpy(&word.bits, text, sizeof word.bits);
    return word;
  }
  // The last eight characters of a nonempty string. A shorter string has some of its characters repeated.
  static TextWord last(std::string_view text) {
    const std::size_t size = text.size();
    if (size >= 8) return at(text.data() + size - 8);
    std::uint32_t low = 0;
    std::uint32_t high = 0;
    if (size >= 4) {
      std::memcpy(&low, text.data(), 4);
      std::memcpy(&high, text.data() + size - 4, 4);
    } else {
      const auto byte = [text](std::size_t n) { return std::uint32_t{static_cast<unsigned char>(text[n])}; };
      low = high = byte(0) * 0x0101 | byte(size / 2) << 16 | byte(size - 1) << 24;
    }
    return {std::uint64_t{high} << 32 | low};
  }

  [[nodiscard]] std::uint64_t below(unsigned limit) const {
    return (bits - kOnes * limit) & ~bits & kHighBits;
  }
  [[nodiscard]] std::uint64_t equal(unsigned c) const { return TextWord{bits ^ (kOnes * c)}.below(1); }
  [[nodiscard]] std::uint64_t non_ascii() const { return bits & kHighBits; }
  [[nodiscard]] std::uint64_t control() const { return below(' ') | equal(0x7f); }
  [[nodiscard]] std::uint64_t upper() const {
    const std::uint64_t low = bits & ~kHighBits;
    return (low + kOnes * (0x80 - 'A')) & ~(low + kOnes * (0x7f - 'Z')) & ~bits & kHighBits;
  }

  std::uint64_t bits;
};

// Sixteen characters in a vector register. A comparison sets every bit of each character that matches.
using TextVector = unsigned char __attribute__((vector_size(16)));

inline TextVector text_vector(TextWord low, TextWord high) {
  using Halves = std::uint64_t __attribute__((vector_size(16)));
  return reinterpret_cast<TextVector>(Halves{low.bits, high.bits});
}

inline TextVector text_vector(const char* text) {
  TextVector vector;
  std::memcpy(&vector, text, sizeof vector);
  return vector;
}

inline auto control_characters(TextVector text) { return (text < ' ') | (text == 0x7f); }

inline bool any_set(auto matches) {
  std::uint64_t halves[2];
  std::memcpy(halves, &matches, sizeof halves);
  return (halves[0] | halves[1]) != 0;
}

// The last sixteen characters of a nonempty string. A shorter string has some of its characters repeated.
[[gnu::always_inline]] inline TextVector last_text_vector(std::string_view text) {
  if (text.size() >= 16) return text_vector(text.data() + text.size() - 16);
  const TextWord last = TextWord::last(text);
  return text_vector(text.size() > 8 ? TextWord::at(text.data()) : last, last);
}

// Whether `test`, a comparison of a TextVector, matches any character.
inline bool any_character(std::string_view text, auto test) {
  if (text.empty()) return false;
  auto matches = test(last_text_vector(text));
  for (std::size_t n = 0; n + 16 < text.size(); n += 16) matches |= test(text_vector(text.data() + n));
  return any_set(matches);
}

template <class Test>
inline bool any_word(std::string_view text, Test test) {
  for (std::size_t n = 0; n + 8 < text.size(); n += 8)
    if (test(TextWord::at(text.data() + n)) != 0) return true;
  return !text.empty() && test(TextWord::last(text)) != 0;
}

}  // namespace mesh
