#include "agent/http_api/mesh/relay_stream.h"

#include "model/rpc/relay.h"
#include "net/loop/loop.h"

namespace mesh::agent {
namespace {

constexpr Duration kRelayStableTime = seconds(1);      // a stream that ends sooner counts as a failed attempt
constexpr Duration kRelayRejectedPause = seconds(10);  // as by a server that lacks the method

}  // namespace

struct RelayStream::Link final : net::RpcStreamObserver, std::enable_shared_from_this<Link> {
  explicit Link(RelayStream& of) : owner(of), generation(of.channel_.generation()), opened(of.loop_.now()) {}

  void on_message(ByteView message) override { owner.on_message_(message, Reply(shared_from_this())); }
  void on_end(Status status) override { owner.on_end(*shared_from_this(), status); }

  RelayStream& owner;
  const std::uint64_t generation;
  const MonoTime opened;
  std::unique_ptr<net::RpcStream> stream;  // null once it has closed, and `owner` may then be gone
};

bool RelayStream::Reply::is_open() const { return link_->stream != nullptr; }

void RelayStream::Reply::send(Bytes message) const {
  link_->stream->send(std::make_shared<const Bytes>(std::move(message)));
}

RelayStream::RelayStream(net::Loop& loop, net::RpcChannel& channel, OnMessage on_message)
    : loop_(loop), channel_(channel), on_message_(std::move(on_message)) {}

RelayStream::~RelayStream() {
  if (current_ != nullptr) current_->stream.reset();
  for (const auto& link : replaced_) link->stream.reset();
}

// After the agent has lost its server, the stream may be on a dead connection too.
void RelayStream::update(bool connected) {
  const bool reconnected = connected && !connected_;
  connected_ = connected;
  if (reconnected || (current_ != nullptr && current_->generation != channel_.generation()))
    reopen_.start_after({});
}

void RelayStream::open() {
  if (!connected_) return;
  if (current_ != nullptr) {
    replaced_.push_back(std::move(current_));
    close_.start_after(kRelayOverlap);
  }
  if (replaced_.size() > kReplacedRelayStreamsMax) {
    replaced_.front()->stream.reset();
    replaced_.erase(replaced_.begin());
  }
  current_ = std::make_shared<Link>(*this);
  current_->stream = channel_.open({model::kRelayListenPath}, {}, *current_);
}

void RelayStream::on_end(Link& link, const Status& status) {
  link.stream.reset();
  if (&link != current_.get()) return;
  current_.reset();
  if (!status.ok() && status.error().code != Code::Unavailable && link.generation == channel_.generation())
    return reopen_.start_after(kRelayRejectedPause);
  const bool was_stable = loop_.now() - link.opened >= kRelayStableTime;
  if (was_stable) backoff_.reset();
  reopen_.start_after(was_stable ? Duration::zero() : backoff_.next());
}

void RelayStream::close_replaced() {
  std::erase_if(replaced_, [](const auto& link) { return link.use_count() == 1 || link->stream == nullptr; });
  if (!replaced_.empty()) close_.start_after(kRelayOverlap);
}

}  // namespace mesh::agent
