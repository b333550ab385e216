#include "net/http2/response_check.h"

#include "base/text/integer.h"

namespace mesh::net {

Status ResponseCheck::on_headers(HttpHeaders& headers, bool ends) {
  if (!has_head_) {
    if (Status valid = on_head(headers); !valid.ok()) return valid;
  } else if (!ends) {
    return error(Code::Corrupt, "its trailers do not end the stream");
  }
  return ends ? on_end() : Status();
}

Status ResponseCheck::on_head(HttpHeaders& headers) {
  const auto fields = headers.fields();
  const bool has_status = !fields.empty() && fields[0].first == ":status" && fields[0].second.size() == 3;
  const int status = has_status ? parse_integer<int>(fields[0].second).value_or(0) : 0;
  if (status < 100 || status == 101) return error(Code::Corrupt, "it has no valid :status");
  if (headers.may_have("transfer-encoding"))
    for (const auto& [name, value] : fields)
      if (name == "transfer-encoding" && !equals_ignore_case(value, "chunked"))
        return error(Code::Corrupt, "it has a transfer-encoding other than chunked");
  if (status < 200 || status == 204 || (is_connect_ && status < 300)) headers.remove("content-length");
  if (status < 200) return {};
  has_head_ = true;
  left_ = UINT64_MAX;
  if (const auto text = headers.get("content-length")) {
    const auto length = parse_integer<std::uint64_t>(*text);
    if (!length || *length > INT64_MAX || headers.count("content-length") > 1)
      return error(Code::Corrupt, "its content-length is invalid");
    left_ = *length;
    has_length_ = true;
  }
  if (is_head_ || status == 304 || (status == 204 && !is_connect_)) left_ = 0;
  return {};
}

Status ResponseCheck::on_end() const {
  if (!has_head_) return error(Code::Corrupt, "it ends before its final status");
  if (has_length_ && left_ != 0) return error(Code::Corrupt, "its body is shorter than its content-length");
  return {};
}

}  // namespace mesh::net
