#include "model/peering/service_key.h"

namespace mesh::model {

ServiceKey ServiceKey::parse(std::string_view text) {
  if (is_peer_key(text)) {
    const std::string_view rest = text.substr(kPeerPrefix.size());
    const std::size_t slash = rest.find('/');
    if (slash != 0 && slash != std::string_view::npos) {
      return {std::string(rest.substr(0, slash)), std::string(rest.substr(slash + 1))};
    }
  }
  return {{}, std::string(text)};
}

std::string ServiceKey::text() const {
  return is_local() ? name : std::string(kPeerPrefix) + peer + '/' + name;
}

}  // namespace mesh::model
