// The reason codes in traffic reports, and sets of them. Plain values; any thread.
#pragma once

#include <initializer_list>

#include "model/reason_code.h"

namespace mesh::server {

using model::ReasonCode;

class ReasonSet {
 public:
  constexpr ReasonSet(std::initializer_list<ReasonCode> codes) {
    for (const ReasonCode code : codes) words_[word(code)] |= bit(code);
  }
  [[nodiscard]] constexpr bool contains(std::optional<ReasonCode> code) const {
    return code && (words_[word(*code)] & bit(*code)) != 0;
  }

 private:
  static constexpr std::size_t word(ReasonCode code) { return static_cast<std::size_t>(code) / 64; }
  static constexpr std::uint64_t bit(ReasonCode code) {
    return std::uint64_t{1} << (static_cast<unsigned>(code) % 64);
  }

  std::array<std::uint64_t, 4> words_{};
};

struct FailureReason {
  std::string text{};
  std::optional<ReasonCode> code{};  // absent if `text` is empty, or is a code of a newer release

  [[nodiscard]] bool empty() const { return text.empty(); }
  [[nodiscard]] bool in(const ReasonSet& set) const { return set.contains(code); }
};

}  // namespace mesh::server
