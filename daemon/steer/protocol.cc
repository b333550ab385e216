#include "daemon/steer/protocol.h"

#include <algorithm>
#include <string_view>

#include "base/check.h"

namespace mesh::steer {

MESH_ENUM_TABLE(Mode, MESH_STEER_MODE_VALUES)
MESH_ENUM_TABLE(Fault, MESH_STEER_FAULT_VALUES)
MESH_MESSAGE_TABLE(HandOver, MESH_STEER_HAND_OVER_FIELDS)
MESH_MESSAGE_TABLE(Answer, MESH_STEER_ANSWER_FIELDS)
MESH_MESSAGE_TABLE(UdpDrops, MESH_UDP_DROPS_FIELDS)
MESH_ENUM_TABLE(Egress, MESH_EGRESS_VALUES)
MESH_MESSAGE_TABLE(EgressState, MESH_EGRESS_STATE_FIELDS)
MESH_MESSAGE_TABLE(Departure, MESH_DEPARTURE_FIELDS)
MESH_MESSAGE_TABLE(GuardReport, MESH_GUARD_REPORT_FIELDS)
MESH_MESSAGE_TABLE(EgressReport, MESH_EGRESS_REPORT_FIELDS)

namespace {

enum class Kind : std::uint8_t { HandOver = 1, Answer = 2, EgressReport = 3, Counts = 4 };

constexpr std::size_t kTextBytesMax = 1000;  // the texts and the numbers stay below kAnswerBytesMax
constexpr std::size_t kTargetBytesMax = 256;  // 64 states and what is fresh stay below kEgressReportBytesMax

struct FrameRule {
  Kind kind;
  std::size_t body_max;
};
constexpr FrameRule kHandOverRule{Kind::HandOver, kHandOverBytesMax};
constexpr FrameRule kAnswerRule{Kind::Answer, kAnswerBytesMax};
constexpr FrameRule kEgressReportRule{Kind::EgressReport, kEgressReportBytesMax};

Bytes framed(const FrameRule& rule, const Bytes& body) {
  CHECK(body.size() <= rule.body_max);
  Bytes out;
  out.push_back(static_cast<char>(kVersion));
  out.push_back(static_cast<char>(rule.kind));
  append_be16(out, body.size());
  return out + body;
}

// Nothing while the frame is not whole; the bytes after it stay in `input`.
Result<std::optional<Bytes>> take_body(Bytes& input, const FrameRule& rule) {
  if (input.size() < kFrameHeadBytes) return std::optional<Bytes>();
  const auto at = [&input](std::size_t index) { return static_cast<std::uint8_t>(input[index]); };
  if (at(0) != kVersion)
    return error(Code::Unsupported, "steering protocol version {} instead of {}: meshd and meshd-steer are from different releases",
                 at(0), kVersion);
  if (at(1) != static_cast<std::uint8_t>(rule.kind)) return error(Code::Corrupt, "unexpected frame kind {}", at(1));
  const std::size_t size = (std::size_t{at(2)} << 8) | at(3);
  if (size > rule.body_max) return error(Code::Corrupt, "a frame of {} bytes exceeds the limit of {}", size, rule.body_max);
  if (input.size() < kFrameHeadBytes + size) return std::optional<Bytes>();
  std::optional<Bytes> body(input.substr(kFrameHeadBytes, size));
  input.erase(0, kFrameHeadBytes + size);
  return body;
}

template <Message M>
Result<std::optional<M>> take(Bytes& input, const FrameRule& rule) {
  MESH_TRY(body, take_body(input, rule));
  if (!body) return std::optional<M>();
  MESH_TRY(message, decode<M>(*body, {.size_max = rule.body_max, .memory_max = 8 * kEgressReportBytesMax}));
  return std::optional<M>(std::move(message));
}

void cut(std::string& text, std::size_t bytes_max = kTextBytesMax) {
  if (text.size() > bytes_max) text.resize(bytes_max);
}

}  // namespace

Bytes frame_of(const HandOver& message) { return framed(kHandOverRule, encode(message)); }

Bytes frame_of(Answer message) {
  cut(message.message);
  cut(message.hint);
  cut(message.version, kTargetBytesMax);
  cut(message.client_failure);
  cut(message.senders_failure, kTargetBytesMax);
  return framed(kAnswerRule, encode(message));
}

Bytes frame_of(EgressReport message) {
  for (EgressState& state : message.states) cut(state.target, kTargetBytesMax);
  for (Departure& departure : message.fresh) cut(departure.target, kTargetBytesMax);
  cut(message.trouble);
  cut(message.guard.failure);
  return framed(kEgressReportRule, encode(message));
}

Bytes counts_frame() { return framed({Kind::Counts, 0}, {}); }

Result<std::optional<HandOver>> take_hand_over(Bytes& input) {
  MESH_TRY(message, take<HandOver>(input, kHandOverRule));
  if (message && message->listeners > kListenersMax)
    return error(Code::Invalid, "{} listeners exceed the limit of {}", message->listeners, kListenersMax);
  return message;
}

Result<std::optional<Answer>> take_answer(Bytes& input) { return take<Answer>(input, kAnswerRule); }

bool is_egress_report(const Bytes& input) { return input.size() > 1 && static_cast<std::uint8_t>(input[1]) == static_cast<std::uint8_t>(Kind::EgressReport); }

Result<std::optional<EgressReport>> take_egress_report(Bytes& input) { return take<EgressReport>(input, kEgressReportRule); }

}  // namespace mesh::steer
