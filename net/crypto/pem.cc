#include "net/crypto/pem.h"

#include <algorithm>

#include "base/text/encoding.h"
#include "net/crypto/crypto.h"

namespace mesh::net {

Bytes normalize_pem(ByteView input) {
  Bytes text = decode_text(input);
  Bytes out;
  out.reserve(text.size() + 1);  // growing would leave copies of a private key in freed memory
  for (ByteView rest = text; !rest.empty();) {
    const ByteView line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    if (const auto first = line.find_first_not_of(" \t\r"); first != ByteView::npos)
      out.append(line.substr(first, line.find_last_not_of(" \t\r") + 1 - first)).push_back('\n');
  }
  wipe(text);
  if (out.find("-----BEGIN ") == Bytes::npos) out.assign(input);
  return out;
}

}  // namespace mesh::net
