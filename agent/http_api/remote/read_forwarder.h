// Sends reads that need the complete catalog to a server, and passes the responses on. API loop only.
#pragma once

#include <list>

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "model/rpc/remote_read.h"

namespace mesh::agent {

inline constexpr Duration kForwardedReadIdleMax = seconds(75);  // beyond the wait, or between chunks

class ReadForwarder {
 public:
  struct Read {
    const Route* route;
    Target target;
    std::string client;
    std::unique_ptr<net::HttpExchange> exchange;
    Duration wait{};  // zero unless it is a blocking query
    Bytes body{};
    Bearer writer{};
  };
  // Takes back a read of scope Content, which reports an outage instead of failing.
  using ReadLocally = UniqueFunction<void(Read)>;

  ReadForwarder(ApiParts& parts, ReadLocally read_locally);
  ~ReadForwarder();

  void forward(Read read);
  void on_view(AgentViewPtr view);
  // Fails the reads whose response has not started.
  void fail_waiting(std::string_view reason);

 private:
  class Pending;

  ApiParts& parts_;
  ReadLocally read_locally_;
  AgentViewPtr view_;
  FairQuota quota_{model::kApiReadsPerNodeMax};
  std::list<std::unique_ptr<Pending>> pending_;
};

// Runs the call's handler on a server instead. Its route must be forwardable (read_server.h).
void forward_to_server(std::unique_ptr<Call> call, ActHandler handler);

}  // namespace mesh::agent
