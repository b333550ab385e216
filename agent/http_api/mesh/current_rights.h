// The permissions of a long-running request as they are now. API loop only.
#pragma once

#include "agent/http_api/mesh/parts.h"
#include "base/clock.h"
#include "model/acl/viewer.h"

namespace mesh::agent {

class CurrentRights {
 public:
  explicit CurrentRights(const Call& call)
      : parts_(call.parts()),
        viewer_{call.target().bearer.accessor, call.target().bearer.may_do_all},
        session_(call.caller().session) {
    const ApiCaller& caller = call.caller();
    if (!caller.trusted && caller.token == parts_.access.tokens.for_anybody) default_token_ = caller.token;
  }

  // None once the token is deleted, has expired or is no longer the agent's default, or the UI session ends.
  [[nodiscard]] model::Rights get() const {
    if ((!session_.empty() && !parts_.mesh->sessions.is_open(session_, parts_.loop.now())) ||
        (!default_token_.empty() && default_token_ != parts_.access.tokens.for_anybody))
      return model::Rights::of_rules({});
    const AgentView& view = *parts_.catch_up.view();
    return viewer_.rights(view.catalog, wall_now() - view.clock_ahead.value_or(Duration{}));
  }

 private:
  const ApiParts& parts_;
  model::Viewer viewer_;
  std::string session_;
  std::string default_token_;
};

}  // namespace mesh::agent
