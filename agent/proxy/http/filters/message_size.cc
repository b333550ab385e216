// The service's limit on gRPC messages, in both directions.
#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/http/message_limit.h"
#include "net/http/grpc_web.h"

namespace mesh::proxy {
namespace {

class MessageSizeCheck final : public StreamFilter {
 public:
  MessageSizeCheck(std::uint32_t bytes_max, bool grpc_request) : bytes_max_(bytes_max) {
    if (grpc_request) request_.emplace(bytes_max);
  }
  Verdict on_request_body(ByteView data) override { return check(request_, data); }
  void on_response_headers(net::HttpResponse& response, const EndReport* local) override {
    if (local == nullptr && net::is_grpc(response.headers)) response_.emplace(bytes_max_);
  }
  Verdict on_response_body(ByteView& data) override { return check(response_, data); }

 private:
  // Truncates the data before a message that is too large.
  Verdict check(std::optional<MessageLimit>& limit, ByteView& data) const {
    const auto allowed = limit ? limit->take(data) : std::nullopt;
    if (!allowed) return std::nullopt;
    data = data.substr(0, *allowed);
    auto text =
        fmt::format("a message of {} bytes exceeds the service's limit of {} (http.max_message_bytes)",
                    limit->found_bytes(), bytes_max_);
    return EndReport{model::ReasonCode::MessageTooLarge, std::move(text), {}};
  }

  const std::uint32_t bytes_max_;
  std::optional<MessageLimit> request_, response_;
};

Verdict limit_message_size(FilterContext& context) {
  const model::ServiceHttp* http = context.settings->http.get();
  if (http == nullptr || http->max_message_bytes == 0) return std::nullopt;
  // On a gRPC port the limit applies to any content type, because some servers ignore that header.
  const bool grpc = context.settings->grpc_port || net::is_grpc(context.request.head.headers);
  context.chain->push_back(std::make_unique<MessageSizeCheck>(http->max_message_bytes, grpc));
  return std::nullopt;
}

}  // namespace

extern const HttpFilter kMessageSizeFilter{FilterPhase::Service, limit_message_size};

}  // namespace mesh::proxy
