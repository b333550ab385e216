// Writes the proxy's list of refusing addresses to RUN_DIR/refusing, and passes the previous process's list
// to the proxy. Agent loop only.
#pragma once

#include <memory>
#include <string>

#include "agent/proxy/proxy.h"
#include "agent/service.h"
#include "net/loop/loop.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

class RefusingWriter final : public AgentService {
 public:
  // REQUIRES that the proxy has no snapshot yet.
  RefusingWriter(net::Loop& loop, proxy::Proxy& proxy, const std::string& run_folder);

 private:
  std::shared_ptr<net::WorkQueue> disk_;  // the proxy's reports may outlive this object
};

}  // namespace mesh::agent
