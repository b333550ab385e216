#include "net/host/netlink_error.h"

#include <cerrno>
#include <cstring>

namespace mesh::net {

int netlink_errno(std::string_view payload) {
  constexpr int kKernelErrnoMax = 4095;  // MAX_ERRNO
  int code = 0;
  if (payload.size() < sizeof code) return EBADMSG;
  std::memcpy(&code, payload.data(), sizeof code);
  return code >= -kKernelErrnoMax && code <= 0 ? -code : EBADMSG;
}

}  // namespace mesh::net
