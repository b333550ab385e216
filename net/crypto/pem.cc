#include "net/crypto/pem.h"

#include <algorithm>

#include "base/text/encoding.h"
#include "base/text/scan.h"
#include "net/crypto/crypto.h"

namespace mesh::net {

Bytes normalize_pem(ByteView input) {
  Bytes text = decode_text(input);
  Bytes out;
  out.reserve(text.size() + 1);  // growing would leave copies of a private key in freed memory
  for (ByteView rest = text; !rest.empty();) {
    const ByteView line = trimmed(take_until(rest, '\n'), " \t\r");
    if (!line.empty()) out.append(line).push_back('\n');
  }
  wipe(text);
  if (out.find("-----BEGIN ") == Bytes::npos) out.assign(input);
  return out;
}

}  // namespace mesh::net
