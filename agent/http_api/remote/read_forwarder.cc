#include "agent/http_api/remote/read_forwarder.h"

#include "agent/http_api/mesh/parts.h"

namespace mesh::agent {
namespace {

constexpr Duration kForwardRetryInterval = milliseconds(200);

model::ApiReadRequest api_read_request(const ReadForwarder::Read& read, Duration wait) {
  const auto escape = [](std::string_view text) { return net::percent_encode(text, net::Slash::Keep); };
  model::ApiReadRequest request;
  request.route = read.route->path;
  request.body = read.body;
  request.viewer = {read.target.bearer.accessor, read.target.bearer.may_do_all};
  request.writer = {read.writer.accessor, read.writer.may_do_all};
  for (const std::string& argument : read.target.arguments) request.arguments.push_back(escape(argument));
  request.query = fmt::format("wait={}ms", to_millis(wait) + 1);  // zero would select the default
  for (const auto& [name, value] : read.target.query.items())
    if (name != "token" && name != "wait")
      request.query += fmt::format("&{}={}", escape(name), escape(value));
  return request;
}

}  // namespace

// A small response is collected, so that it can be retried and compressed. A large one is streamed.
class ReadForwarder::Pending final : net::RpcStreamObserver {
 public:
  Pending(ReadForwarder& owner, Read read, FairQuota::Slot slot)
      : owner_(owner),
        loop_(owner.parts_.loop),
        read_(std::move(read)),
        slot_(std::move(slot)),
        wait_until_(loop_.now() + read_.wait),
        retry_(loop_, [this] { open(); }),
        timeout_(loop_, [this] { fail(error(Code::Timeout, "the server did not respond in time")); }) {}

  void start(std::list<std::unique_ptr<Pending>>::iterator position) {
    position_ = position;
    read_.exchange->set_on_closed([this] { close(); });
    read_.exchange->set_on_writable([this] { acknowledge(); });
    open();
  }

  [[nodiscard]] bool is_streaming() const { return streaming_; }

  // A response that has started is truncated, which the client detects by its Content-Length.
  void fail(const Error& why) {
    if (!close() || streaming_) return;
    read_.exchange->reply(error_response(why));
  }

  void on_disconnected() {
    if (read_.route->scope != Scope::Content || !close()) return;
    read_.exchange->set_on_closed(nullptr);
    read_.exchange->set_on_writable([] {});
    owner_.read_locally_(std::move(read_));
  }

 private:
  void open() {
    opened_at_ = loop_.now();
    const Duration wait = std::max(wait_until_ - opened_at_, Duration{});
    model::ApiReadRequest request = api_read_request(read_, wait);
    request.index = owner_.view_->catalog.index();
    response_.reset();
    unacknowledged_ = 0;
    timeout_.start_after(wait + wait / 16 + kForwardedReadIdleMax);
    stream_ = owner_.parts_.servers.channel().open({model::kApiReadPath}, encode(request), *this);
  }

  void on_message(ByteView message) override {
    const auto chunk = decode<model::ApiReadChunk>(message);
    if (chunk.ok() && !response_) start_response(*chunk);
    if (slot_ == nullptr) return;  // the client has no room for the response
    if (!chunk.ok() || chunk->data.size() > remaining_)
      return fail(error(Code::Corrupt, "the server sent an invalid response"));
    remaining_ -= chunk->data.size();
    ++unacknowledged_;
    timeout_.start_after(kForwardedReadIdleMax);
    if (!streaming_) response_->body += chunk->data;
    const bool has_room = !streaming_ || read_.exchange->write(chunk->data);
    if (remaining_ == 0) return complete();
    if (has_room) acknowledge();
  }

  void start_response(const model::ApiReadChunk& first) {
    response_.emplace().status = static_cast<int>(std::clamp(first.status, 200U, 599U));
    for (std::size_t i = 0; i + 1 < first.headers.size(); i += 2)
      response_->headers.add(first.headers[i], first.headers[i + 1]);
    remaining_ = first.size;
    server_index_ = first.index;
    streaming_ = first.size > kUnstreamedBytesMax;
    if (!streaming_) return;
    if (read_.exchange->refuse_if_full(kUnstreamedBytesMax)) return (void)close();
    response_->headers.set("Content-Length", std::to_string(first.size));
    read_.exchange->start(*response_);
  }

  void acknowledge() {
    for (; stream_ != nullptr && unacknowledged_ != 0; --unacknowledged_) stream_->send(net::share({}));
  }

  void complete() {
    if (!close()) return;
    if (streaming_) return read_.exchange->end();
    if (read_.route->scope != Scope::Content) return read_.exchange->reply(std::move(*response_));
    // A change notification must not overtake the change, which the client reads from this agent next.
    read_.exchange->set_on_closed(nullptr);
    read_.exchange->set_on_writable([] {});
    owner_.parts_.catch_up.await(server_index_, loop_.now() + kTopicLoadTimeout,
                                 [exchange = std::move(read_.exchange), response = *response_](const auto&) {
                                   exchange->reply(response);
                                 });
  }

  void on_end(Status status) override {
    stream_.reset();
    const Error why = status.ok() ? error(Code::Unavailable, "the response is incomplete") : status.error();
    if (streaming_ || why.code != Code::Unavailable) return fail(why);
    // Each server failure during a long blocking query gets a new retry period.
    const bool stale = read_.target.flag("stale") || read_.target.flag("cached");
    if (retry_until_ == kNever || loop_.now() - opened_at_ > 2 * kReadTime)
      retry_until_ = loop_.now() + (stale ? kTopicLoadTimeout : kReadTime);
    if (loop_.now() < retry_until_) return retry_.start_after(kForwardRetryInterval);
    fail(error(Code::Unavailable,
               "No cluster leader: this agent has a partial catalog and needs a server for this read: {}",
               why.message));
  }

  // Returns false if it was closed already. The object lives until the current callback has returned.
  bool close() {
    if (std::exchange(slot_, nullptr) == nullptr) return false;
    stream_.reset();
    retry_.stop();
    timeout_.stop();
    loop_.destroy_later(std::move(*position_));
    owner_.pending_.erase(position_);
    return true;
  }

  ReadForwarder& owner_;
  net::Loop& loop_;
  std::list<std::unique_ptr<Pending>>::iterator position_;
  Read read_;
  FairQuota::Slot slot_;
  MonoTime wait_until_;
  MonoTime opened_at_{};
  MonoTime retry_until_ = kNever;
  std::optional<net::HttpResponse> response_;
  std::uint64_t remaining_ = 0;
  std::uint64_t server_index_ = 0;
  std::size_t unacknowledged_ = 0;
  bool streaming_ = false;
  net::Timer retry_, timeout_;
  std::unique_ptr<net::RpcStream> stream_;
};

ReadForwarder::ReadForwarder(ApiParts& parts, ReadLocally read_locally)
    : parts_(parts), read_locally_(std::move(read_locally)) {}

ReadForwarder::~ReadForwarder() = default;

void ReadForwarder::forward(Read read) {
  if (!read.exchange->connected()) return;
  FairQuota::Slot slot = quota_.acquire(read.client);
  if (slot == nullptr) {
    return read.exchange->reply(error_response(
        error(Code::Overloaded, "too many reads from {} need a server ({}); retry later or query a server",
              read.client, quota_.held_by(read.client))));
  }
  pending_.push_front(std::make_unique<Pending>(*this, std::move(read), std::move(slot)));
  pending_.front()->start(pending_.begin());
}

void forward_to_server(std::unique_ptr<Call> call, ActHandler handler) {
  const auto route = std::ranges::find(routes(), decltype(Route::handler)(handler), &Route::handler);
  call->parts().forwarder->forward({&*route, call->target(), call->caller().client, call->take_exchange(),
                                    Duration{}, call->take_body(), server_side_bearer(*call)});
}

void ReadForwarder::on_view(AgentViewPtr view) {
  view_ = std::move(view);
  if (view_->connected) return;
  for (auto it = pending_.begin(); it != pending_.end();) (*it++)->on_disconnected();
}

void ReadForwarder::fail_waiting(std::string_view reason) {
  for (auto it = pending_.begin(); it != pending_.end();)
    if (Pending& read = **it++; !read.is_streaming()) read.fail(error(Code::Unavailable, "{}", reason));
}

}  // namespace mesh::agent
