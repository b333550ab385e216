// A connection whose client may speak HTTP/1.1 or HTTP/2 (with prior knowledge): its first four bytes tell.
#include <algorithm>

#include "net/http/stream.h"
#include "net/loop/callback_scope.h"
#include "net/loop/loop.h"
#include "net/loop/timer.h"

namespace mesh::net {

namespace {

// A new client has probably sent a request already, and could not tell from a closed connection that it was not processed.
constexpr Duration kFirstRequestGraceTime = seconds(2);

class AnySession final : public HttpServerSession, StreamObserver {
 public:
  AnySession(std::unique_ptr<ByteStream> stream, const HttpServerOptions& options, HttpServerObserver& observer, Bytes early)
      : options_(options), observer_(observer), stream_(std::move(stream)), early_(std::move(early)), timer_(stream_->loop(), [this] { end(); }) {
    stream_->set_observer(this);
    timer_.start_after(early_.empty() ? options_.http1.idle_time_max : options_.http1.head_time_max);
    stream_->resume_reading();
  }

  void shut_down(MonoTime deadline) override {
    if (session_) return session_->shut_down(deadline);
    if (!stream_ || deadline == kNever || stream_->loop().now() >= grace_ends_) return end();
    deadline_ = std::min(deadline_, deadline);
    timer_.start_at(std::min(deadline_, grace_ends_));
    stream_->resume_reading();
  }
  void hold(MonoTime deadline) override {
    if (session_) session_->hold(deadline);
    else if (stream_) stream_->pause_reading();
  }
  std::optional<HttpConnection> release() override {
    if (session_) return session_->release();
    if (!stream_) return std::nullopt;
    timer_.stop();
    return HttpConnection{std::move(stream_), std::move(early_), false};
  }
  [[nodiscard]] bool releasable() const override { return session_ ? session_->releasable() : stream_ != nullptr; }
  [[nodiscard]] bool silent() const override { return session_ ? session_->silent() : stream_ != nullptr && early_.empty(); }
  [[nodiscard]] HttpSessionUsage usage() const override { return session_ ? session_->usage() : HttpSessionUsage{}; }
  void reject(int status, std::string_view message) override { session_ ? session_->reject(status, message) : end(); }

 private:
  void on_data(ByteView data) override {
    early_.append(data);
    const bool http2 = early_.starts_with(kHttp2Begins);
    if (!http2 && kHttp2Begins.starts_with(early_)) {  // too short to tell
      if (deadline_ == kNever) timer_.start_after(options_.http1.head_time_max);
      return;
    }
    timer_.stop();
    stream_->pause_reading();
    session_ = http2 ? serve_http2(std::move(stream_), options_.http2, observer_, std::move(early_))
                     : serve_http1(std::move(stream_), options_.http1, observer_, std::move(early_));
    if (deadline_ != kNever) session_->shut_down(deadline_);
  }
  void on_end() override { end(); }
  void on_failed(const Error&) override { end(); }
  void end() {
    if (!stream_) return;
    Loop& loop = stream_->loop();
    timer_.stop();
    stream_.reset();
    loop.defer(callbacks_.bind([this] { observer_.on_closed({}); }));
  }

  const HttpServerOptions options_;
  HttpServerObserver& observer_;
  std::unique_ptr<ByteStream> stream_;  // until it has told
  const MonoTime grace_ends_ = stream_->loop().now() + kFirstRequestGraceTime;
  MonoTime deadline_ = kNever;  // of shut_down()
  Bytes early_;
  Timer timer_;
  std::unique_ptr<HttpServerSession> session_;
  CallbackScope callbacks_;
};

}  // namespace

std::unique_ptr<HttpServerSession> serve_http(std::unique_ptr<ByteStream> stream, const HttpServerOptions& options, HttpServerObserver& observer,
                                              Bytes early) {
  if (!kHttp2Begins.starts_with(early))
    return early.starts_with(kHttp2Begins) ? serve_http2(std::move(stream), options.http2, observer, std::move(early))
                                           : serve_http1(std::move(stream), options.http1, observer, std::move(early));
  return std::make_unique<AnySession>(std::move(stream), options, observer, std::move(early));
}

}  // namespace mesh::net
