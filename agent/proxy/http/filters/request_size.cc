// A route's or service's limit on request bodies.
#include "agent/proxy/http/call/http_call.h"
#include "model/telemetry/checks.h"
#include "net/http/headers.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {
namespace {

EndReport body_too_large(std::uint64_t bytes_max, std::string_view owner) {
  return answered_with(
      {.grpc_status = net::grpc_status_of(Code::Overloaded)}, model::ReasonCode::MessageTooLarge,
      fmt::format("the request body exceeds the {}'s limit of {} bytes (MaxRequestBytes)", owner, bytes_max));
}

// For a body of unknown length. What follows an upgrade is not part of it.
class RequestSizeCheck final : public StreamFilter {
 public:
  RequestSizeCheck(std::uint64_t bytes_max, std::string_view owner) : bytes_max_(bytes_max), owner_(owner) {}

  Verdict on_start(StageContext& context) override {
    ended_ = context.call.ends();
    return std::nullopt;
  }
  Verdict on_request_body(ByteView data) override {
    if (!ended_) received_ += data.size();
    return received_ > bytes_max_ ? Verdict(body_too_large(bytes_max_, owner_)) : std::nullopt;
  }
  void on_request_end(const net::HttpHeaders& /*trailers*/) override { ended_ = true; }

 private:
  const std::uint64_t bytes_max_;
  const std::string_view owner_;  // a literal
  std::uint64_t received_ = 0;
  bool ended_ = false;
};

Verdict limit_body(FilterContext& context, std::uint64_t bytes_max, std::string_view owner) {
  if (bytes_max == 0) return std::nullopt;
  const auto length = net::content_length_of(context.request.head.headers);  // the parser enforces it
  if (length && *length > bytes_max) return body_too_large(bytes_max, owner);
  if (!length) context.chain->push_back(std::make_unique<RequestSizeCheck>(bytes_max, owner));
  return std::nullopt;
}

Verdict limit_request_size(FilterContext& context) {
  if (context.way == nullptr || !context.way->acts) return std::nullopt;
  return limit_body(context, context.way->acts->max_request_bytes, "route");
}

Verdict limit_service_request_size(FilterContext& context) {
  const auto* way = service_filters(context);
  if (way == nullptr) return std::nullopt;
  return limit_body(context, (*way)->acts->max_request_bytes, "service");
}

std::optional<model::Finding> explain_request_size(const model::RouteWay& way,
                                                   const std::string& /*service*/) {
  if (!way.acts || way.acts->max_request_bytes == 0) return std::nullopt;
  auto what =
      fmt::format("request bodies over {} bytes get 413 (MESSAGE_TOO_LARGE)", way.acts->max_request_bytes);
  return model::Finding{model::FindingLevel::Ok, "request size", {}, std::move(what), {}};
}

}  // namespace

extern const HttpFilter kRequestSizeFilter{FilterPhase::Route, limit_request_size, explain_request_size};
extern const HttpFilter kServiceSizeFilter{FilterPhase::Destination, limit_service_request_size};

}  // namespace mesh::proxy
