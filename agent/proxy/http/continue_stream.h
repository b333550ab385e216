// Wraps a request with `Expect: 100-continue` to an HTTP/2 application. Many servers send 100 Continue only
// over HTTP/1.1, so a client that works with them directly would wait for it in vain. The application still
// gets a moment to reject the request before the upload starts.
#pragma once

#include <memory>
#include <utility>

#include "base/check.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

inline constexpr Duration kContinueDelay = milliseconds(200);

class ContinueStream final : public net::HttpStream, net::HttpStreamObserver {
 public:
  ContinueStream(net::Loop& loop, std::unique_ptr<net::HttpStream> server, net::HttpStreamObserver& observer)
      : observer_(&observer), timer_(loop, [this] { send_continue(); }), server_(std::move(server)) {
    server_->set_observer(this);
    if (!server_->waits()) timer_.start_after(kContinueDelay);
  }

  void set_observer(net::HttpStreamObserver* observer) override { observer_ = observer; }
  void answer(net::HttpResponse, bool) override { CHECK(false, "a response on a client stream"); }
  bool send(ByteView data) override {
    client_waits_ = client_waits_ && data.empty();
    return server_->send(data);
  }
  void end(net::HttpHeaders trailers) override {
    client_waits_ = false;
    server_->end(std::move(trailers));
  }
  void consume(std::size_t bytes) override { server_->consume(bytes); }
  bool half_close() override { return server_->half_close(); }
  [[nodiscard]] bool waits() const override { return server_->waits(); }

 private:
  static constexpr int kContinueStatus = 100;

  // Any call to the observer may destroy this object.
  void send_continue() {
    if (!client_waits_ || observer_ == nullptr) return;
    generated_ = true;
    observer_->on_answer({.status = kContinueStatus, .headers = {}, .body = {}}, false);
  }
  void on_answer(net::HttpResponse head, bool ends) override {
    if (head.status == kContinueStatus || head.status >= 200) client_waits_ = false;
    if (head.status == kContinueStatus && std::exchange(generated_, false)) return;
    if (observer_ != nullptr) observer_->on_answer(std::move(head), ends);
  }
  void on_data(ByteView data) override {
    if (observer_ != nullptr) observer_->on_data(data);
  }
  void on_end(net::HttpHeaders trailers) override {
    if (observer_ != nullptr) observer_->on_end(std::move(trailers));
  }
  void on_connection() override {
    timer_.start_after(kContinueDelay);
    if (observer_ != nullptr) observer_->on_connection();
  }
  void on_silence() override {
    if (observer_ != nullptr) observer_->on_silence();
  }
  void on_writable() override {
    if (observer_ != nullptr) observer_->on_writable();
  }
  void on_reset(net::HttpReset reset) override {
    client_waits_ = false;
    if (observer_ != nullptr) observer_->on_reset(std::move(reset));
  }

  net::HttpStreamObserver* observer_;
  bool client_waits_ = true;
  bool generated_ = false;
  net::Timer timer_;
  std::unique_ptr<net::HttpStream> server_;
};

}  // namespace mesh::proxy
