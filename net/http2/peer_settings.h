// What the peer's SETTINGS frames have announced, apart from the values that only nghttp2 needs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <utility>

#include "net/http2/session.h"

namespace mesh::net {

// Settings between agents (docs/internals/formats/http.md).
inline constexpr std::int32_t kAgentExtensionsSetting = 0xf6d0;
inline constexpr std::int32_t kProbeSetting = 0xf6d1;
inline constexpr std::int32_t kParkingSetting = 0xf6d2;
inline constexpr std::int32_t kWorkersSetting = 0xf6d3;
inline constexpr std::int32_t kFastPathSetting = 0xf6d4;

inline constexpr std::size_t kNoHeadLimit = UINT32_MAX;

class PeerSettings {
 public:
  // One entry of a frame.
  void apply(const Http2Options& options, std::int32_t id, std::uint32_t value) {
    if (id == kAgentExtensionsSetting) has_extensions_ = options.agent_extensions && value == 1;
    if (id == kProbeSetting) takes_probes_ = value == 1;
    if (id == kParkingSetting) parks_ = value == 1;
    if (id == kFastPathSetting) has_fast_path_ = value == 1;
    if (id == kWorkersSetting && options.agent_extensions) workers_ = value;
  }
  // Completes a frame, with the SETTINGS_MAX_HEADER_LIST_SIZE now in effect. True if that has changed.
  [[nodiscard]] bool end_frame(std::uint32_t head_limit) {
    received_ = true;
    return std::exchange(head_limit_, head_limit) != head_limit;
  }

  [[nodiscard]] bool received() const { return received_; }
  [[nodiscard]] bool has_extensions() const { return has_extensions_; }
  [[nodiscard]] bool takes_probes() const { return takes_probes_; }
  [[nodiscard]] bool parks() const { return parks_; }
  [[nodiscard]] bool has_fast_path() const { return has_fast_path_; }
  [[nodiscard]] std::size_t workers() const { return workers_; }
  // 0 before the first frame, and kNoHeadLimit if the peer has announced none.
  [[nodiscard]] std::size_t head_limit() const { return head_limit_; }
  // Without an announced limit, this is what common servers accept.
  [[nodiscard]] std::size_t trailer_limit() const {
    return received_ && head_limit_ != kNoHeadLimit ? head_limit_ : kHttp2UsualHeadBytes;
  }

 private:
  std::uint32_t head_limit_ = 0;
  std::uint32_t workers_ = 1;
  bool received_ = false;
  bool has_extensions_ = false;
  bool takes_probes_ = false;
  bool parks_ = false;
  bool has_fast_path_ = false;
};

}  // namespace mesh::net
