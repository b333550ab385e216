#include "agent/proxy/http/call/http_hedge.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"
#include "base/mutant.h"

namespace mesh::proxy {

HttpHedge::HttpHedge(HttpCalls& calls, HttpCall& call, const model::Hedge& declared)
    : calls_(calls),
      call_(call),
      percentile_(declared.percentile),
      began_(calls.worker().loop().now()),
      timer_(calls.worker().loop(), [this] { std::exchange(asked_, true) ? time_out() : ask(); }) {
  const auto usual = percentile_ == 0
                         ? std::optional(Duration{})
                         : calls_.worker().selector().answer_times(calls_.origin().destination).value();
  if (usual) timer_.start_after(std::max(*usual, declared.after));
}

HttpHedge::~HttpHedge() { give_up(); }

void HttpHedge::ask() {
  if (!call_.awaits_response() || call_.instances().candidates().usable() < 2) return;
  if (!calls_.worker().selector().retries(calls_.origin().destination).take(calls_.worker().loop().now()))
    return;
  call_.feedback().end_span({});  // the spans of both are to be seen
  instances_ = call_.instances().beside();
  change_places();
  if (call_.attempt_beside()) return call_.instances().set_reached(!server_->waits());
  change_places();  // nobody else can be asked
  now_.release();
  instances_ = {};
}

void HttpHedge::change_places() {
  call_.swap_attempt(server_, instances_, now_);
  if (server_) server_->set_observer(this);
  own_is_second_ = !own_is_second_;
  timer_.start_at(now_.deadline);
}

void HttpHedge::time_out() {
  if (server_) feedback().failed(instance_timeout_report(now_));
  now_.release();
  server_.reset();
}

// Another host checks its own instances.
void HttpHedge::recheck() {
  if (server_ == nullptr || now_.instance.empty()) return;
  if (const auto decision = call_.reauthorize(); decision && !decision->allowed) give_up();
}

// While a changed policy is being compiled, recheck() has not decided yet.
bool HttpHedge::may_answer() {
  if (server_ == nullptr || now_.instance.empty()) return server_ != nullptr;
  const auto decision = call_.reauthorize();
  return decision && decision->allowed;
}

void HttpHedge::on_answer(net::HttpResponse answer, bool ends) {
  if (answer.status < 200) return;
  if (!may_answer()) return give_up();
  change_places();
  call_.observer().on_answer(std::move(answer), ends);
}

void HttpHedge::on_connection() {
  now_.waits.release();
  now_.silent = false;
  now_.asked = calls_.worker().loop().now();
}

// The try continues, since the call's own may fail.
void HttpHedge::on_silence() {
  now_.silent = true;
  feedback().avoid_instance(silence_report(now_));
}

void HttpHedge::on_reset(net::HttpReset reset) {
  // A connection that was at its end is no fault of the instance.
  if (reset.again != net::HttpReset::Again::Here && blames_instance(reset, call_.is_grpc()))
    feedback().failed(reset_report(std::move(reset), now_));
  now_.release();
  if (!MESH_MUTANT(ProxyResetHedgeKept)) server_.reset();
}

void HttpHedge::take_over(bool was_slow) {
  change_places();
  if (!was_slow) call_.instances().exclude_too(instances_);
  now_.release();
  server_.reset();
}

void HttpHedge::answered() {
  const MonoTime now = calls_.worker().loop().now();
  if (percentile_ != 0)
    calls_.worker().selector().answer_times(calls_.origin().destination).add(now - began_, percentile_);
  if (server_)
    calls_.worker()
        .metrics()
        .families()
        .http_hedged.with({calls_.origin().destination.text(), own_is_second_ ? "second" : "first"})
        .add();
}

void HttpHedge::time_passed() {
  if (server_ == nullptr || !own_is_second_) return;
  change_places();
  call_.instances().exclude_too(instances_);
}

// It did not answer so far: that is load, and no failure.
void HttpHedge::give_up() {
  if (server_ && instances_.has_chosen())
    Candidates::waited(instances_.chosen().use, calls_.worker().loop().now() - now_.asked,
                       calls_.worker().loop().now());
  now_.release();
  server_.reset();
}

}  // namespace mesh::proxy
