#include "agent/http_api/line_stream.h"

#include <algorithm>

#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kFirstLook = milliseconds(50);

}  // namespace

void LineStream::start(std::unique_ptr<Call> call, Options options, Next next) {
  if (call->head_only()) return call->ok();
  ApiParts& parts = call->parts();
  if (parts.taps.full())
    return call->fail(error(Code::Overloaded,
                            "too many streaming responses ({}); close one first",
                            Transfers::kTransfersMax));
  if (!options.permitted)
    options.permitted = [node = call->view().local.node().name](const model::Rights& rights) { return rights.allows(*need_of(Access::AgentSecrets, node)); };
  auto stream = std::make_unique<LineStream>(*call, std::move(options), std::move(next));
  LineStream& started = *stream;
  parts.taps.add(std::move(stream));
  started.begin();
}

LineStream::LineStream(Call& call, Options options, Next next)
    : parts_(call.parts()),
      rights_(call),
      exchange_(call.take_exchange()),
      options_(std::move(options)),
      next_(std::move(next)),
      timer_(parts_.loop, [this] { look(); }) {}

void LineStream::begin() {
  exchange_->set_on_closed([this] { over(); });
  exchange_->set_on_writable([this] { full_ = false; });
  net::HttpResponse head;
  head.headers.add("Content-Type", options_.content_type);
  exchange_->start(std::move(head));
  timer_.start_after(std::min(options_.every, kFirstLook));
}

void LineStream::look() {
  if (!exchange_->connected()) return over();  // gone before it began
  const model::Rights rights = rights_.get();
  if (!options_.permitted(rights)) return over();
  std::string lines;
  const bool more = full_ || next_(rights, lines);
  if (!lines.empty()) full_ = !exchange_->write(lines);
  if (!more || parts_.loop.now() >= options_.ends_at) return over();
  timer_.start_after(options_.every);
}

}  // namespace mesh::agent
