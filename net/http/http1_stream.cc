#include "net/http/http1_stream.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <utility>

#include "net/http1/writer.h"
#include "net/loop/loop.h"

namespace mesh::net {

// The user's handle of one request: it outlives what it stands for.
class Http1Stream final : public HttpStream {
 public:
  explicit Http1Stream(LocalPtr<Http1Core> core) : core_(std::move(core)) {}
  ~Http1Stream() override {
    const auto core = std::exchange(core_, nullptr);
    if (core == nullptr) return;
    core->let_go();
    core->abandoned();
  }
  void set_observer(HttpStreamObserver* observer) override {
    if (core_) core_->user = observer;
  }
  // Each call may end the connection, and with it core_.
  void answer(HttpResponse head, bool ends) override {
    if (const auto core = core_) core->answer(head, ends);
  }
  bool send(ByteView data) override {
    const auto core = core_;
    return core == nullptr || core->send(data);
  }
  bool send_owned(Bytes&& data) override {
    const auto core = core_;
    return core == nullptr || core->send_owned(std::move(data));
  }
  void end(HttpHeaders trailers) override {
    if (const auto core = core_) core->end(trailers);
  }
  void consume(std::size_t bytes) override {
    if (const auto core = core_) core->consume(bytes);
  }
  bool half_close() override { return core_ != nullptr && core_->half_close(); }
  void fail_upload() override {
    if (const auto core = core_) core->fail_upload();
  }
  void set_options(const StreamOptions& options) override {
    if (core_) core_->set_options(options);
  }
  bool has_own_connection() const override { return core_ != nullptr; }
  std::optional<HttpConnection> take_connection() override {
    const auto core = core_;
    return core == nullptr ? std::nullopt : core->take_upgraded();
  }
  void detach() { core_ = nullptr; }

 private:
  LocalPtr<Http1Core> core_;  // null once both halves are complete, or the connection is gone
};

std::unique_ptr<HttpStream> Http1Core::make_handle() {
  auto made = std::make_unique<Http1Stream>(LocalPtr(this));
  handle = made.get();
  return made;
}

void Http1Core::let_go() {
  if (handle != nullptr) std::exchange(handle, nullptr)->detach();
  user = nullptr;
  held = 0;
}

void Http1Core::flush_head() {
  if (stream != nullptr && !held_head.empty()) stream->write(std::exchange(held_head, {}));
}

void Http1Core::flush_head_later() {
  loop.defer(recycled([core = LocalPtr(this)] { core->flush_head(); }));
}

bool Http1Core::write_body(ByteView data, bool chunked) {
  const RecycledBytes head = std::exchange(held_head, {});
  if (chunked) return write_chunk(*stream, data, head);
  if (!CONTAIN(data.size() <= left, "a body is longer than it said")) data = data.substr(0, static_cast<std::size_t>(left));
  left -= data.size();
  const ByteView pieces[] = {head, data};
  return stream->write(pieces);
}

// All of them count before any is given: who consumes one may not let the parser go on under the others.
void Http1Core::deliver(const std::vector<ByteView>& pieces) {
  if (user == nullptr) return;
  for (const ByteView piece : pieces) held += piece.size();
  for (const ByteView piece : pieces)
    if (user != nullptr) user->on_data(piece);
}

void Http1Core::deliver_upgraded(ByteView data, std::size_t window_bytes) {
  if (user == nullptr) return;
  held += data.size();
  if (held > window_bytes) stream->pause_reading();
  user->on_data(data);
}

void Http1Core::acknowledge_head() const {
  const int at_once = 1;
  setsockopt(stream->descriptor(), IPPROTO_TCP, TCP_QUICKACK, &at_once, sizeof at_once);  // fails where it is no TCP
}

}  // namespace mesh::net
