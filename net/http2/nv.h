// Inside of session.h: what session.cc and callbacks.cc pass to nghttp2. For the .cc files of this folder.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstring>
#include <span>

#include "net/http2/session.h"
#include "net/http2/time_headers.h"

namespace mesh::net {

// A static lowercase copy of a frequent header name, or null. nghttp2 need not copy and lowercase such a name.
inline const char* static_header_name(std::string_view name) {
  const char* found = nullptr;
  const auto is = [name](const auto& known) { return std::memcmp(name.data(), known, sizeof known - 1) == 0; };
  const auto among = [&](const auto&... known) { return ((is(known) && (found = known) != nullptr) || ...); };
  const auto either = [&](const auto& lowercase, const auto& usual) { return (is(lowercase) || is(usual)) && (found = lowercase) != nullptr; };
  switch (name.size()) {
    case 2: (void)among("te"); break;
    case 4: (void)(either("date", "Date") || either("etag", "ETag")); break;
    case 5: (void)among(":path"); break;
    case 6: (void)(either("server", "Server") || either("accept", "Accept")); break;
    case 7: (void)among(":method", ":scheme", ":status"); break;
    case 10: (void)(among(":authority") || either("user-agent", "User-Agent")); break;
    case 11: (void)among("grpc-status"); break;
    case 12: (void)(either("content-type", "Content-Type") || among("x-meshd-case", "x-meshd-port")); break;
    case 13: (void)(either("accept-ranges", "Accept-Ranges") || either("cache-control", "Cache-Control") || either("last-modified", "Last-Modified")); break;
    case 14: (void)(either("content-length", "Content-Length") || among("x-meshd-source", "x-meshd-reason")); break;
    case 15: (void)either("accept-encoding", "Accept-Encoding"); break;
    case 16: (void)among("x-meshd-instance"); break;
    default: break;
  }
  return found;
}

// Headers as nghttp2 takes them. Borrows the texts; nghttp2 copies them. `index_all` overrides is_ever_new().
class NameValues {
 public:
  template <class Field>
  explicit NameValues(std::span<const Field> list, bool index_all = false) : many_(list.size() > kInlineFields ? list.size() : 0), size_(list.size()) {
    const auto bytes = [](const char* text) { return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text)); };
    nghttp2_nv* next = many_.empty() ? few_.data() : many_.data();
    for (const auto& [name, value] : list) {
      const char* const known = static_header_name(name);
      const auto flags = known != nullptr ? NGHTTP2_NV_FLAG_NO_COPY_NAME : !index_all && is_ever_new(name) ? NGHTTP2_NV_FLAG_NO_INDEX : NGHTTP2_NV_FLAG_NONE;
      *next++ = {bytes(known != nullptr ? known : name.data()), bytes(value.data()), name.size(), value.size(), static_cast<std::uint8_t>(flags)};
    }
  }
  [[nodiscard]] const nghttp2_nv* data() const { return many_.empty() ? few_.data() : many_.data(); }
  [[nodiscard]] std::size_t size() const { return size_; }

 private:
  static constexpr std::size_t kInlineFields = 24;
  std::array<nghttp2_nv, kInlineFields> few_;
  RecycledVector<nghttp2_nv> many_;
  std::size_t size_;
};

// Takes the body from the stream's queue.
[[nodiscard]] nghttp2_data_provider body_provider();

}  // namespace mesh::net
