// Escaping a path, or joining cookies or forwarding headers, can exceed the limit that the parser enforces.
#include "agent/proxy/http/filters/filter.h"
#include "net/http1/parser.h"

namespace mesh::proxy {
namespace {

Verdict check_header_sizes(FilterContext& context) {
  const net::HttpRequest& head = context.request.head;
  if (head.target.size() > net::kHttpFieldBytesMax) return bad_request("the path is too long", 414);
  for (const auto& [name, value] : head.headers.fields())
    if (value.size() > net::kHttpFieldBytesMax) return bad_request("a header is too long", 431);
  return std::nullopt;
}

}  // namespace

extern const HttpFilter kHeaderSizeFilter{FilterPhase::Service, check_header_sizes};

}  // namespace mesh::proxy
