// Checks the form of a response (RFC 9113 section 8) in place of nghttp2, which is slower and cannot be told
// to accept connection headers. Applications copy those from HTTP/1.1 responses. They frame nothing in
// HTTP/2, and net/http drops them. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "net/http1/header_list.h"

namespace mesh::net {

class ResponseCheck {
 public:
  void set_method(std::string_view method) {
    is_head_ = method == "HEAD";
    is_connect_ = method == "CONNECT";
  }
  // REQUIRES valid names and values, and no pseudo-header but a leading :status. Removes a Content-Length
  // that the status forbids. Errors: Corrupt.
  [[nodiscard]] Status on_headers(HttpHeaders& headers, bool ends);
  // False if there is more data than the headers have announced.
  [[nodiscard]] bool on_data(std::size_t bytes) {
    if (bytes > left_) return false;
    left_ -= bytes;
    return true;
  }
  [[nodiscard]] Status on_end() const;

 private:
  [[nodiscard]] Status on_head(HttpHeaders& headers);

  std::uint64_t left_ = 0;
  bool has_length_ = false;
  bool has_head_ = false;  // the final one
  bool is_head_ = false;
  bool is_connect_ = false;
};

}  // namespace mesh::net
