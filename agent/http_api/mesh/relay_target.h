// The receiving end of `?node=`: keeps a stream to a server, and authorizes and runs the requests it
// delivers. API loop only.
#pragma once

#include "agent/http_api/audit.h"
#include "agent/http_api/line_stream.h"
#include "agent/http_api/mesh/relay_stream.h"
#include "model/rpc/relay.h"

namespace mesh::agent {

inline constexpr Duration kRelayedTapIdleMax = seconds(5);
inline constexpr std::size_t kRelayedStreamsMax = 32;  // a log is rejected if as many taps and logs are open

class RelayTarget final {
 public:
  // A disabled target still listens, so that callers learn how to enable it.
  RelayTarget(ApiParts& parts, AuditLog audit, bool enabled);

  void on_view(AgentViewPtr view);

 private:
  struct RelayedTap {
    LineStream::Next next;
    LineStream::Options options;
    std::unique_ptr<net::Timer> idle;
    std::string lines{};
    bool more = true;
  };

  void on_message(ByteView message, const RelayStream::Reply& reply);
  [[nodiscard]] Status serve(const model::RelayRequest& request, const RelayStream::Reply& reply);
  void start_tap(const Route& route, std::unique_ptr<Call> call, const std::string& id,
                 const RelayStream::Reply& reply);
  void poll_tap(Call& call, const std::string& id);
  void respond(const model::RelayRequest& request, const net::HttpResponse& response,
               const RelayStream::Reply& reply);

  ApiParts& parts_;
  AuditLog audit_;
  bool enabled_;
  AgentViewPtr view_;
  std::map<std::string, RelayedTap> taps_;  // and logs; the proxy limits the number of taps
  RelayStream stream_;
};

}  // namespace mesh::agent
