#include "net/http2/whole_message.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

#include "base/ascii.h"
#include "base/text/integer.h"
#include "base/text/short_text.h"

namespace mesh::net {
namespace {

constexpr std::size_t kFrameLengthBytes = 3;

// RFC 7541 section 5.1. The lengths in a whole message need at most two bytes after the first.
constexpr std::size_t kShortLengthMax = 0x7e;
constexpr std::size_t kLongLength = 0x7f;
constexpr std::size_t kMoreLength = 0x80;
constexpr std::size_t kLiteralOverheadBytesMax = 7;
static_assert(kWholeMessageBytesMax < kLongLength + kMoreLength * kMoreLength);

std::size_t byte_at(ByteView bytes, std::size_t index) { return static_cast<unsigned char>(bytes[index]); }

// ---- writing ----

std::size_t literal_bytes_bound(const HttpHeaders& headers) {
  if (headers.fields().size() > kWholeMessageFieldsMax) return kWholeMessageBytesMax;
  std::size_t bytes = kFrameHeaderBytes;
  for (const auto& [name, value] : headers.fields())
    bytes += name.size() + value.size() + kLiteralOverheadBytesMax;
  return bytes;
}

char* write_literal_length(char* to, std::size_t length) {
  if (length > kShortLengthMax) {
    *to++ = static_cast<char>(kLongLength);
    for (length -= kLongLength; length >= kMoreLength; length /= kMoreLength)
      *to++ = static_cast<char>(kMoreLength | length % kMoreLength);
  }
  *to++ = static_cast<char>(length);
  return to;
}

char* write_literal_headers(char* frame, const HttpHeaders& headers, std::uint32_t stream, bool ends) {
  char* const payload = frame + kFrameHeaderBytes;
  char* to = payload;
  for (const auto& [name, value] : headers.fields()) {
    *to++ = '\0';
    to = write_literal_length(to, name.size());
    for (const char letter : name) *to++ = mesh::to_lower(letter);
    to = copy_text(write_literal_length(to, value.size()), value);
  }
  const auto flags =
      static_cast<std::uint8_t>(NGHTTP2_FLAG_END_HEADERS | (ends ? NGHTTP2_FLAG_END_STREAM : 0));
  FrameHeader{static_cast<std::size_t>(to - payload), NGHTTP2_HEADERS, flags, stream}.write(frame);
  return to;
}

// ---- reading ----

// Nothing if the string is Huffman-coded or incomplete.
std::optional<ByteView> take_literal_string(ByteView& block) {
  if (block.empty() || byte_at(block, 0) > kLongLength) return std::nullopt;
  std::size_t length = byte_at(block, 0);
  std::size_t used = 1;
  if (length == kLongLength) {
    if (block.size() < kLongLength) return std::nullopt;
    length += byte_at(block, used) % kMoreLength;
    if (byte_at(block, used++) >= kMoreLength) {
      if (byte_at(block, used) >= kMoreLength) return std::nullopt;
      length += byte_at(block, used++) * kMoreLength;
    }
  }
  if (length > block.size() - used) return std::nullopt;
  const ByteView text = block.substr(used, length);
  block.remove_prefix(used + length);
  return text;
}

bool is_usual_field(ByteView name, ByteView value) {
  const auto unusual = [](TextVector text) {
    return (text - 'a' >= 26) & (text - '0' >= 10) & (text != '-') & (text != '_') & (text != '.');
  };
  return !name.empty() && !any_character(name, unusual) && !value.starts_with(' ') && !value.ends_with(' ') &&
         !any_character(value, [](TextVector text) { return control_characters(text); });
}

// The block must start with exactly these pseudo-headers.
bool read_literal_fields(ByteView block, std::span<const std::string_view> pseudo, HttpHeaders& headers) {
  std::size_t count = 0;
  for (; !block.empty(); ++count) {
    if (block.front() != '\0' || count == kWholeMessageFieldsMax) return false;
    block.remove_prefix(1);
    const auto name = take_literal_string(block);
    const auto value = name ? take_literal_string(block) : std::nullopt;
    if (!name || !value) return false;
    const bool is_pseudo = count < pseudo.size();
    if (is_pseudo && (*name != pseudo[count] || value->empty())) return false;
    if (!is_usual_field(name->substr(is_pseudo ? 1 : 0), *value)) return false;
    headers.add(*name, *value);
  }
  return count != 0 && count >= pseudo.size();
}

struct MessageFrame {
  ByteView payload;
  bool ends;
};

// Takes the next frame if it is complete, belongs to the message and has no flag but the expected ones.
std::optional<MessageFrame> take_message_frame(ByteView input, std::uint8_t type, WholeMessage& message) {
  input.remove_prefix(message.frame_bytes);
  if (input.size() < kFrameHeaderBytes) return std::nullopt;
  const FrameHeader header = FrameHeader::read(input);
  const int flags = type == NGHTTP2_HEADERS ? NGHTTP2_FLAG_END_HEADERS : NGHTTP2_FLAG_NONE;
  if (header.type != type || (header.flags & ~NGHTTP2_FLAG_END_STREAM) != flags ||
      header.length > input.size() - kFrameHeaderBytes || header.stream > INT32_MAX || header.stream % 2 == 0)
    return std::nullopt;
  if (message.frame_bytes != 0 && std::cmp_not_equal(header.stream, message.stream)) return std::nullopt;
  message.stream = static_cast<std::int32_t>(header.stream);
  message.frame_bytes += kFrameHeaderBytes + header.length;
  return MessageFrame{input.substr(kFrameHeaderBytes, header.length), header.flags != flags};
}

bool read_message(ByteView input, std::span<const std::string_view> pseudo, WholeMessage& message) {
  input = input.substr(0, kWholeMessageBytesMax);
  const auto headers = take_message_frame(input, NGHTTP2_HEADERS, message);
  if (!headers || !read_literal_fields(headers->payload, pseudo, message.headers)) return false;
  message.headers_end = headers->ends;
  if (headers->ends) return true;
  const auto data = take_message_frame(input, NGHTTP2_DATA, message);
  if (!data) return false;
  message.body = data->payload;
  if (data->ends) return true;
  const auto trailers = take_message_frame(input, NGHTTP2_HEADERS, message);
  return trailers && trailers->ends && read_literal_fields(trailers->payload, {}, message.trailers);
}

bool passes(int (*check)(const std::uint8_t*, std::size_t), ByteView text) {
  return check(reinterpret_cast<const std::uint8_t*>(text.data()), text.size()) != 0;
}

// RFC 9113 sections 8.1.1 and 8.2.2. The next hop might frame or route the request by these.
bool has_only_harmless_fields(const HttpHeaders& headers, std::size_t body_bytes) {
  if (headers.get("connection") || headers.get("keep-alive") || headers.get("proxy-connection") ||
      headers.get("transfer-encoding") || headers.get("upgrade") || headers.get("host"))
    return false;
  if (const auto te = headers.get("te"); te && (*te != "trailers" || headers.count("te") != 1)) return false;
  const auto length = headers.get("content-length");
  return !length ||
         (headers.count("content-length") == 1 && parse_integer<std::uint64_t>(*length) == body_bytes);
}

}  // namespace

FrameHeader FrameHeader::read(ByteView input) {
  const std::uint32_t first = read_be32(input);
  return {first >> 8, static_cast<std::uint8_t>(first), static_cast<std::uint8_t>(input[4]),
          read_be32(input.substr(5))};
}

char* FrameHeader::write(char* to) const {
  for (const int shift : {16, 8, 0}) *to++ = static_cast<char>(length >> shift);
  *to++ = static_cast<char>(type);
  *to++ = static_cast<char>(flags);
  for (const int shift : {24, 16, 8, 0}) *to++ = static_cast<char>(stream >> shift);
  return to;
}

ByteView write_whole_message(const OutgoingMessage& message, MessageBuffer& buffer) {
  const std::size_t body_bytes = message.body == nullptr ? 0 : message.body->bytes();
  const std::size_t bound = literal_bytes_bound(message.headers) + kFrameHeaderBytes + body_bytes +
                            literal_bytes_bound(message.trailers);
  if (bound > buffer.size()) return {};
  const auto stream = static_cast<std::uint32_t>(message.stream);
  char* to = write_literal_headers(buffer.data(), message.headers, stream, message.body == nullptr);
  if (message.body != nullptr) {
    const bool ends = message.trailers.fields().empty();
    const auto flags = static_cast<std::uint8_t>(ends ? NGHTTP2_FLAG_END_STREAM : NGHTTP2_FLAG_NONE);
    to = message.body->copy_to(FrameHeader{body_bytes, NGHTTP2_DATA, flags, stream}.write(to));
    if (!ends) to = write_literal_headers(to, message.trailers, stream, true);
  }
  return {buffer.data(), to};
}

std::optional<WholeMessage> read_whole_request(ByteView input) {
  static constexpr std::array<std::string_view, 4> kPseudo = {":method", ":scheme", ":path", ":authority"};
  WholeMessage message;
  if (!read_message(input, kPseudo, message) || !message.trailers.fields().empty()) return std::nullopt;
  const auto fields = message.headers.fields();
  const ByteView method = fields[0].second;
  const ByteView path = fields[2].second;
  const ByteView authority = fields[3].second;
  // Newer versions of nghttp2 reject this, although nghttp2_check_authority() still accepts it.
  if (authority.find('@') != ByteView::npos) return std::nullopt;
  const bool valid = passes(nghttp2_check_method, method) && method != "CONNECT" &&
                     fields[1].second == "http" && path.starts_with('/') &&
                     passes(nghttp2_check_path, path) && passes(nghttp2_check_authority, authority) &&
                     has_only_harmless_fields(message.headers, message.body.size());
  if (!valid) return std::nullopt;
  return message;
}

std::optional<WholeMessage> read_whole_response(ByteView input, ResponseCheck check) {
  static constexpr std::array<std::string_view, 1> kPseudo = {":status"};
  WholeMessage message;
  if (!read_message(input, kPseudo, message) || message.headers.fields()[0].second.starts_with('1'))
    return std::nullopt;
  if (!check.on_headers(message.headers, false).ok() || !check.on_data(message.body.size()) ||
      !check.on_end().ok())
    return std::nullopt;
  return message;
}

std::size_t FrameScanner::advance(ByteView input, ByteView stop) {
  std::size_t at = 0;
  while (at < input.size()) {
    if (skip_ != 0) {
      const std::size_t bytes = std::min<std::size_t>(skip_, input.size() - at);
      skip_ -= static_cast<std::uint32_t>(bytes);
      at += bytes;
      continue;
    }
    if (length_bytes_ == 0 && at != 0 && input.substr(at).starts_with(stop)) break;
    length_ = length_ << 8 | static_cast<std::uint32_t>(byte_at(input, at++));
    if (++length_bytes_ < kFrameLengthBytes) continue;
    skip_ = std::exchange(length_, 0) + static_cast<std::uint32_t>(kFrameHeaderBytes - kFrameLengthBytes);
    length_bytes_ = 0;
  }
  return at;
}

}  // namespace mesh::net
