#include "agent/proxy_config/dev_listeners.h"

#include <utility>

#include "base/telemetry/log.h"

namespace mesh::agent {

void DevListeners::confine(std::vector<proxy::ServiceBind>& binds) const {
  const std::set<net::Endpoint> logged_before = std::exchange(logged_, {});
  for (proxy::ServiceBind& bind : std::exchange(binds, {})) {
    bind.exclusive = true;  // or it could receive a share of another agent's connections
    if (bind.at.is_unix() ? !root_ : bind.at.address().ip.is_loopback()) {
      binds.push_back(std::move(bind));
      continue;
    }
    const bool first = logged_.insert(bind.at).second && !logged_before.contains(bind.at);
    if (!bind.at.is_unix() && bind.at.address().ip.is_any()) {
      const net::Address wildcard = bind.at.address();
      bind.at =
          net::Endpoint(*net::IpAddress::parse(wildcard.ip.is_v4() ? "127.0.0.1" : "::1"), wildcard.port);
      if (first)
        LOG_INFO("meshd dev listens on loopback only", {"service", bind.owner},
                 {"address", bind.at.to_string()});
      binds.push_back(std::move(bind));
    } else if (first) {
      LOG_WARN("meshd dev does not open this listener", {"service", bind.owner},
               {"address", bind.at.to_string()},
               {"try", bind.at.is_unix() ? "run meshd dev without root" : "bind it to 127.0.0.1"});
    }
  }
}

}  // namespace mesh::agent
