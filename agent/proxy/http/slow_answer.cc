#include "agent/proxy/http/slow_answer.h"

#include <algorithm>

#include "net/loop/loop.h"

namespace mesh::proxy {

namespace {

constexpr std::size_t kPiecesPerSecond = 20;
constexpr std::uint64_t kNanosPerSecond = 1'000'000'000;

}  // namespace

SlowAnswer::SlowAnswer(net::Loop& loop, std::uint32_t bytes_per_second, net::HttpStreamObserver& observer)
    : bytes_per_second_(bytes_per_second), observer_(&observer), timer_(loop, [this] { pass_on(); }) {}

void SlowAnswer::on_answer(net::HttpResponse head, bool ends) {
  if (observer_ != nullptr) observer_->on_answer(std::move(head), ends);
}

void SlowAnswer::on_data(ByteView data) {
  waiting_.append(data);
  if (timer_.deadline() == kNever) wait();
}

void SlowAnswer::on_end(net::HttpHeaders trailers) {
  trailers_ = std::move(trailers);
  if (timer_.deadline() == kNever) wait();
}

// As long as the next piece takes; the end takes no time.
void SlowAnswer::wait() {
  next_ = std::min(waiting_.size(), std::max<std::size_t>(bytes_per_second_ / kPiecesPerSecond, 1));
  timer_.start_after(nanoseconds(static_cast<std::int64_t>(next_ * kNanosPerSecond / bytes_per_second_)));
}

// Each call of the observer may destroy this.
void SlowAnswer::pass_on() {
  if (observer_ == nullptr) return;
  if (next_ == 0) {
    if (std::exchange(delivered_, true)) return observer_->on_reset(std::move(*reset_));
    if (reset_) timer_.start_after({});
    return observer_->on_end(std::move(*trailers_));
  }
  const Bytes piece = waiting_.substr(0, next_);
  waiting_.erase(0, next_);
  if (!waiting_.empty() || trailers_) wait();
  observer_->on_data(piece);
}

void SlowAnswer::on_connection() {
  if (observer_ != nullptr) observer_->on_connection();
}

void SlowAnswer::on_writable() {
  if (observer_ != nullptr) observer_->on_writable();
}

void SlowAnswer::on_reset(net::HttpReset reset) {
  if (trailers_ && !delivered_) return void(reset_ = std::move(reset));  // the answer is complete, and only waits here
  timer_.stop();
  if (observer_ != nullptr) observer_->on_reset(std::move(reset));
}

}  // namespace mesh::proxy
