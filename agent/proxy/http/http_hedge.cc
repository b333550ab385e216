#include "agent/proxy/http/http_hedge.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {

HttpHedge::HttpHedge(HttpCalls& calls, HttpCall& call, const model::Hedge& declared)
    : calls_(calls), call_(call), percentile_(declared.percentile), began_(calls.worker_.loop().now()), timer_(calls.worker_.loop(), [this] { ask(); }) {
  const auto usual = percentile_ == 0 ? std::optional(Duration{}) : calls_.worker_.selector().answer_times(calls_.from_.destination).value();
  if (usual) timer_.start_after(std::max(*usual, declared.after));
}

HttpHedge::~HttpHedge() { give_up(); }

bool HttpHedge::allows(const HttpCall& call) {
  return call.tries_ == 1 && call.body_.is_replayable() && call.request_.head.upgrade.empty() && call.may_be_repeated() && !call.calls_.is_login(call.request_.head);
}

void HttpHedge::ask() {
  const MonoTime now = calls_.worker_.loop().now();
  if (call_.status_ != 0 || call_.server_ == nullptr || call_.instances_.candidates().usable() < 2) return;
  if (!calls_.worker_.selector().retries(calls_.from_.destination).take(now)) return;
  const std::string instance = call_.current_.instance;
  call_.try_ended({});  // the spans of both are to be seen
  call_.current_.instance = instance;
  instances_ = call_.instances_.beside();
  change_places();
  call_.current_ = {};
  call_.current_.began = call_.current_.asked = now;
  call_.current_.beside = true;
  StageContext context = call_.stage_context();
  if (call_.open(context) == Step::Continue) {
    ++call_.tries_;
    call_.server_ = std::move(context.upstream);
    call_.instances_.set_reached(!server_->waits());
    call_.start_instance_timeout();
    return call_.send_kept();
  }
  change_places();  // nobody else can be asked
  now_.release();
  instances_ = {};
}

void HttpHedge::change_places() {
  std::swap(server_, call_.server_);
  std::swap(instances_, call_.instances_);
  std::swap(now_, call_.current_);
  if (server_) server_->set_observer(this);
  if (call_.server_) call_.server_->set_observer(&call_.observer());
  own_is_second_ = !own_is_second_;
  if (call_.current_.deadline != kNever) call_.wake_at(call_.step_at_);
}

// Policy may have changed since it was asked: HttpCalls::recheck() looks at the call's own instance.
bool HttpHedge::other_may_answer() { return server_ != nullptr && (now_.instance.empty() || (!call_.awaits_regexes() && call_.reauthorize().allowed)); }

void HttpHedge::on_answer(net::HttpResponse answer, bool ends) {
  if (answer.status < 200) return;
  if (!other_may_answer()) return give_up();
  change_places();
  call_.observer().on_answer(std::move(answer), ends);
}

void HttpHedge::on_connection() {
  now_.waits.release();
  now_.asked = calls_.worker_.loop().now();
}

// The try continues, since the call's own may fail.
void HttpHedge::on_silence() {
  change_places();
  call_.avoid_instance(call_.silence_report());
  change_places();
}

void HttpHedge::on_reset(net::HttpReset reset) {
  // Else the connection was at its end, or our own handshakes are what is short: no fault of the instance.
  if (reset.again != net::HttpReset::Again::Here && reset.why.code != kOverloadedHere && call_.blames_instance(reset)) {
    const EndReport why = now_.failure(std::move(reset));
    change_places();
    call_.failed(why);
    change_places();
  }
  now_.release();
  server_.reset();
}

bool HttpHedge::take_over(const EndReport& why) {
  if (!other_may_answer()) return false;
  call_.failed(why);
  return take_over();
}

bool HttpHedge::take_over() {
  if (!other_may_answer()) return false;
  change_places();
  call_.instances_.exclude_too(instances_);
  now_.release();
  server_.reset();
  return true;
}

void HttpHedge::answered() {
  const MonoTime now = calls_.worker_.loop().now();
  if (percentile_ != 0) calls_.worker_.selector().answer_times(calls_.from_.destination).add(now - began_, percentile_);
  if (server_) calls_.worker_.metrics().families().http_hedged.with({calls_.from_.destination.text(), own_is_second_ ? "second" : "first"}).add();
}

void HttpHedge::time_passed() {
  if (server_ == nullptr || !own_is_second_) return;
  change_places();
  call_.instances_.exclude_too(instances_);
}

// It did not answer so far: that is load, and no failure.
void HttpHedge::give_up() {
  if (server_ && instances_.has_chosen()) Candidates::waited(instances_.chosen().use, calls_.worker_.loop().now() - now_.asked, calls_.worker_.loop().now());
  now_.release();
  server_.reset();
}

}  // namespace mesh::proxy
