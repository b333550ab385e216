// Copies a share of a route's requests to another service. Mirrors (../mirrors.h) sends the copies.
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "model/routing/route_text.h"
#include "model/telemetry/checks.h"

namespace mesh::proxy {
namespace {

class RequestCopy final : public StreamFilter {
  // Not earlier, because a preceding filter may still reject or change the request.
  Wait on_before_forward(StageContext& context, Resume) override {
    const auto& percentage = context.call.way()->acts->request_mirror.percentage;
    if (!context.connection.is_login(context.request.head) && in_sample(percentage, context.worker.rng()))
      feed_ = context.worker.mirrors().begin(context.from, context.call);
    return Wait::None;
  }
  Verdict on_request_body(ByteView data) override {
    if (feed_) feed_->data(data);
    return std::nullopt;
  }
  void on_request_end(const net::HttpHeaders& trailers) override {
    if (feed_) feed_->end(trailers);
  }
  void on_finish() override {
    if (feed_) feed_->stop();
  }

  std::shared_ptr<MirrorFeed> feed_;
};

Verdict mirror_request(FilterContext& context) {
  const model::RouteWay* way = context.way;
  if (way == nullptr || !way->mirror || !context.request.head.upgrade.empty()) return std::nullopt;
  // The mirror's own requests are not mirrored back to it.
  if (way->mirror->targets.front().key().text() != context.from.source.text())
    context.chain->push_back(std::make_unique<RequestCopy>());
  return std::nullopt;
}

std::optional<model::Finding> explain_mirror(const model::RouteWay& way, const std::string&) {
  if (!way.mirror) return std::nullopt;
  auto what = fmt::format("{} are mirrored to {}", describe_sample(way.acts->request_mirror.percentage),
                          describe(way.mirror->targets));
  return model::Finding{model::FindingLevel::Ok, "mirror", {}, std::move(what), {}};
}

}  // namespace

extern const HttpFilter kMirrorFilter{FilterPhase::Service, mirror_request, explain_mirror};

}  // namespace mesh::proxy
