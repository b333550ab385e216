// Runs the usual handlers against a sibling's servers, through ours. API loop only.
#pragma once

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

// Larger responses are processed on the CPU pool, so that they do not delay DNS.
inline constexpr std::size_t kInlineSiblingBytesMax = std::size_t{16} << 10;
inline constexpr std::size_t kQueuedSiblingBytesMax = std::size_t{128} << 20;

class Siblings {
 public:
  explicit Siblings(net::Loop& loop)
      : queue_(loop.ref(), net::WorkerPool::cpu(),
               {.what = "large responses", .capacity = kQueuedSiblingBytesMax}) {}

  // Serves a request whose Target::sibling is set.
  void serve(const Route& route, std::unique_ptr<Call> call);
  // Makes the call use this sibling from now on.
  void redirect(Call& call, const std::string& alias);

 private:
  struct Client;
  std::map<std::string, std::shared_ptr<Client>> clients_;  // by alias
  net::WorkQueue queue_;
};

}  // namespace mesh::agent
