// SlowAnswer: a stream on which an instance is asked, and whose answer comes at so many bytes per second at most: a fault on purpose
// (RouteFault). What waits is not consumed, so the program has to wait, too: no more is held here than for a client that reads slowly.
//
// Worker loop only.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class SlowAnswer final : public net::HttpStream, public net::HttpStreamObserver {
 public:
  // observer: who asks. REQUIRES bytes_per_second != 0.
  SlowAnswer(net::Loop& loop, std::uint32_t bytes_per_second, net::HttpStreamObserver& observer);
  // Before anything else: a request of which this is the observer.
  void answer_of(std::unique_ptr<net::HttpStream> server) { server_ = std::move(server); }

  void set_observer(net::HttpStreamObserver* observer) override { observer_ = observer; }
  void answer(net::HttpResponse, bool) override { CHECK(false, "an answer where we ask"); }
  bool send(ByteView data) override { return server_->send(data); }
  void end(net::HttpHeaders trailers) override { server_->end(std::move(trailers)); }
  void consume(std::size_t bytes) override { server_->consume(bytes); }
  bool half_close() override { return trailers_.has_value() || server_->half_close(); }
  [[nodiscard]] bool waits() const override { return server_->waits(); }

 private:
  void on_answer(net::HttpResponse head, bool ends) override;
  void on_data(ByteView data) override;
  void on_end(net::HttpHeaders trailers) override;
  void on_connection() override;
  void on_writable() override;
  void on_reset(net::HttpReset reset) override;
  void wait();
  void pass_on();

  const std::uint32_t bytes_per_second_;
  net::HttpStreamObserver* observer_;
  Bytes waiting_;
  std::size_t next_ = 0;                      // bytes of it that pass next; 0: the end
  std::optional<net::HttpHeaders> trailers_;  // of an answer that has ended
  std::optional<net::HttpReset> reset_;       // of the upload, after that answer
  bool delivered_ = false;                    // the answer's end
  net::Timer timer_;                          // until the next bytes may pass
  std::unique_ptr<net::HttpStream> server_;
};

}  // namespace mesh::proxy
