// The waits of an HttpCall's filters: StreamFilter::on_before_forward() and on_whole_body().
#include "agent/proxy/http/client_address.h"
#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

void HttpCall::hold_body() { body_.hold(calls_.worker_.loop(), client_side_); }

void HttpCall::before_forward(StageContext& context, std::size_t first) {
  for (std::size_t index = first; index < stages_.filters.size(); ++index) {
    if (!filter_waits(context, index)) continue;
    start_timeouts();
    return await_filter();
  }
  if (!local_response_) stages_.on_accepted(context);
  if (context.response) local_response_ = std::make_unique<EndReport>(std::move(*context.response));
  begin();
}

bool HttpCall::filter_waits(StageContext& context, std::size_t index) {
  const Wait wait = stages_.filters[index]->on_before_forward(
      context, recycled([this](Verdict verdict) { filter_resumed(std::move(verdict)); }));
  if (!current_.beside) wait_ = wait;
  waiting_filter_ = static_cast<std::uint32_t>(index);
  return wait != Wait::None;
}

void HttpCall::await_filter() {
  WorkerContext& worker = calls_.worker_;
  StreamFilter& filter = *stages_.filters[waiting_filter_];
  if (wait_ == Wait::Body && ends_) return filter_resumed(filter.on_whole_body(ByteView()));
  hold_body();
  if (wait_ == Wait::Resume) return wake_at(worker.loop().now() + filter.wait_max());
  wake_at(kNever);
  const auto done = [this, &filter](const Result<ByteView>& body) {
    Verdict verdict = filter.on_whole_body(body);
    if (verdict && !body.ok() && body.error().code == Code::Timeout)
      verdict = answered_with({.status = 408}, model::ReasonCode::InvalidRequest, body.error().message);
    filter_resumed(std::move(verdict));
  };
  body_.collect({worker.collected_bodies(), quota_holder(*worker.snapshot(), calls_.from_, request_),
                 filter.body_bytes_max(), request_.head.headers, done});
}

void HttpCall::filter_resumed(Verdict verdict) {
  if (finished_) return;
  wait_ = Wait::None;
  wake_at(kNever);
  StageContext context = stage_context();
  const std::size_t next = waiting_filter_ + (stages_.filters[waiting_filter_]->waits_again() ? 0U : 1U);
  if (tries_ == 0) return verdict ? refuse(*verdict) : before_forward(context, next);
  current_.asked = calls_.worker_.loop().now();
  opened(verdict ? context.respond(std::move(*verdict)) : stages_.on_resume(context, next), context);
}

Verdict HttpCall::replay_to(StreamFilter& filter) {
  if (!body_.replayed().empty())
    if (Verdict verdict = filter.on_request_body(body_.replayed())) return verdict;
  if (!body_.has_ended()) return std::nullopt;
  filter.change_request_trailers(body_.trailers());
  filter.on_request_end(body_.trailers());
  return std::nullopt;
}

}  // namespace mesh::proxy
