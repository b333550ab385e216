#include "bench/fleet_dials.h"

#include <utility>

#include "net/loop/loop.h"

namespace mesh::bench {
namespace {

constexpr std::size_t kRunningDialsMax = 32;

}  // namespace

class DialQueue::Dial final : public net::RpcDial {
 public:
  Dial(DialQueue& queue, net::RpcDialer& dialer, net::Endpoint to, Duration time_max,
       net::RpcDialer::OnDone on_done)
      : queue_(queue),
        dialer_(dialer),
        to_(std::move(to)),
        time_max_(time_max),
        on_done_(std::move(on_done)) {
    queue_.timer_.start_after({});
  }
  ~Dial() override { leave(); }
  Dial(const Dial&) = delete;
  Dial& operator=(const Dial&) = delete;

  void start() {
    queue_.running_.splice(queue_.running_.end(), queue_.waiting_, position_);
    list_ = &queue_.running_;
    dial_ = dialer_.dial(to_, queue_.loop_.now() + time_max_,
                         [this](Result<std::unique_ptr<net::ByteStream>> result) {
                           leave();
                           std::exchange(on_done_, nullptr)(std::move(result));
                         });
  }

 private:
  void leave() {
    if (list_ == nullptr) return;
    std::exchange(list_, nullptr)->erase(position_);
    queue_.timer_.start_after({});
  }

  DialQueue& queue_;
  net::RpcDialer& dialer_;
  net::Endpoint to_;
  Duration time_max_;
  net::RpcDialer::OnDone on_done_;
  std::list<Dial*>* list_ = &queue_.waiting_;  // null once it has finished
  std::list<Dial*>::iterator position_ = list_->insert(list_->end(), this);
  std::unique_ptr<net::RpcDial> dial_;
};

class DialQueue::Dialer final : public net::RpcDialer {
 public:
  Dialer(DialQueue& queue, net::RpcDialer& dialer) : queue_(queue), dialer_(dialer) {}

  std::unique_ptr<net::RpcDial> dial(const net::Endpoint& to, MonoTime deadline, OnDone on_done) override {
    return std::make_unique<Dial>(queue_, dialer_, to, deadline - queue_.loop_.now(), std::move(on_done));
  }

 private:
  DialQueue& queue_;
  net::RpcDialer& dialer_;
};

std::unique_ptr<net::RpcDialer> DialQueue::wrap(net::RpcDialer& dialer) {
  return std::make_unique<Dialer>(*this, dialer);
}

void DialQueue::start_dials() {
  while (!waiting_.empty() && running_.size() < kRunningDialsMax) waiting_.front()->start();
}

}  // namespace mesh::bench
