// A small request or response as one run of HTTP/2 frames: HEADERS, then perhaps DATA and trailers. Every
// field is a literal that HPACK neither compresses nor stores (RFC 7541 section 6.2.2), so writing and
// reading need no state, and any HTTP/2 implementation can read the result.
//
// The reader reports no errors. It declines anything unusual, which nghttp2 then validates. No I/O.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "base/bytes.h"
#include "net/http1/header_list.h"
#include "net/http2/output.h"
#include "net/http2/response_check.h"

namespace mesh::net {

inline constexpr std::size_t kWholeMessageBytesMax = 16'000;  // one TLS record, so it arrives in one piece
inline constexpr std::size_t kWholeMessageFieldsMax = 128;    // of the headers, and of the trailers
inline constexpr std::size_t kFrameHeaderBytes = 9;

struct FrameHeader {
  std::size_t length = 0;
  std::uint8_t type = 0;
  std::uint8_t flags = 0;
  std::uint32_t stream = 0;

  // REQUIRES kFrameHeaderBytes of input.
  [[nodiscard]] static FrameHeader read(ByteView input);
  // Returns the end of the written bytes.
  char* write(char* to) const;
};

struct OutgoingMessage {
  std::int32_t stream;
  const HttpHeaders& headers;
  const SendQueue* body;  // null: the headers end the stream
  const HttpHeaders& trailers;
};
using MessageBuffer = std::array<char, kWholeMessageBytesMax>;

// Returns the frames, which point into `buffer`, or an empty view if the message exceeds a limit.
[[nodiscard]] ByteView write_whole_message(const OutgoingMessage& message, MessageBuffer& buffer);

struct WholeMessage {
  std::size_t frame_bytes = 0;
  std::int32_t stream = 0;
  HttpHeaders headers{};
  bool headers_end = false;  // the headers end the stream
  ByteView body{};           // points into the input
  HttpHeaders trailers{};
};

// Reads the request at the start of `input`, if nghttp2 would accept it with the same fields.
[[nodiscard]] std::optional<WholeMessage> read_whole_request(ByteView input);
// Likewise for a final response. `check` is that of a stream that has received nothing.
[[nodiscard]] std::optional<WholeMessage> read_whole_response(ByteView input, ResponseCheck check);

// Tracks the frame boundaries of input that arrives in arbitrary pieces.
class FrameScanner {
 public:
  explicit FrameScanner(std::size_t preface_bytes) : skip_(static_cast<std::uint32_t>(preface_bytes)) {}

  // Skips `input` up to the next frame that equals `stop`, ignoring one at its start. Returns the count.
  [[nodiscard]] std::size_t advance(ByteView input, ByteView stop);
  [[nodiscard]] bool is_between_frames() const { return skip_ == 0 && length_bytes_ == 0; }

 private:
  std::uint32_t skip_;  // to the next frame
  std::uint32_t length_ = 0;
  std::uint8_t length_bytes_ = 0;  // that are in length_
};

}  // namespace mesh::net
