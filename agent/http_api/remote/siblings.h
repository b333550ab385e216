// Runs the usual handlers against a sibling's servers, through ours. API loop only.
#pragma once

#include "agent/http_api/call.h"
#include "agent/http_api/remote/sibling_worker.h"
#include "agent/http_api/routes.h"

namespace mesh::agent {

class Siblings {
 public:
  explicit Siblings(net::Loop& loop) : worker_(loop) {}

  // Serves a request whose Target::sibling is set.
  void serve(const Route& route, std::unique_ptr<Call> call);
  // Makes the call use this sibling from now on.
  void redirect(Call& call, const std::string& alias);

 private:
  struct Client;
  std::map<std::string, std::shared_ptr<Client>> clients_;  // by alias
  SiblingWorker worker_;
};

}  // namespace mesh::agent
