// A person's connection from a workstation, on its way from the API loop to a proxy worker. The request has
// been checked and the 101 response sent. Value; any thread.
#pragma once

#include <cstdint>
#include <string>

#include "model/peering/qualified_name.h"
#include "model/service/service.h"
#include "net/socket/handed_stream.h"

namespace mesh::proxy {

inline constexpr std::uint32_t kPersonConnectionsMax = 256;  // on one forwarding host

struct ForwardedClient {
  net::HandedStream stream;
  model::CallerName person;  // folded
  std::string token;         // its accessor
  std::string service;       // of this cluster, folded
  std::string port;          // its name
  model::Protocol protocol = model::Protocol::Tcp;
};

}  // namespace mesh::proxy
