// HttpHedge: the second try of a request whose instance takes long to answer (Hedge of a service or route),
// at another instance. Who answers first has answered; the other try is given up. Each costs a place in the
// retry budget of the service.
//
// The call has one try of its own, as always; this holds the other one, and changes places with it when that
// is the better one. Made for requests that may be hedged, when their instance has all of them.
//
// Worker loop only. Belongs to the HttpCall; on_answer and take_over may destroy it.
#pragma once

#include <memory>

#include "agent/proxy/http/call/http_call.h"
#include "net/http/stream.h"
#include "net/loop/timer.h"

namespace mesh::proxy {

class HttpHedge final : public net::HttpStreamObserver {
 public:
  HttpHedge(HttpCalls& calls, HttpCall& call, const model::Hedge& declared);
  ~HttpHedge() override;
  HttpHedge(const HttpHedge&) = delete;
  HttpHedge& operator=(const HttpHedge&) = delete;

  // The call's own try has an answer that counts.
  void answered();
  [[nodiscard]] bool is_open() const { return server_ != nullptr; }  // the other try
  // It is also still allowed.
  [[nodiscard]] bool may_answer();
  // Cancels the other try if policy no longer allows it.
  void recheck();
  // The call's own try has failed: the other one is its own now, and is waited for. REQUIRES may_answer().
  // was_slow: its instance may be tried again, should the other one be no better.
  void take_over(bool was_slow);
  // Both took too long: the call's own is the older one from here on, which is to blame.
  void time_passed();

 private:
  void ask();
  void time_out();
  void change_places();
  [[nodiscard]] AttemptFeedback feedback() { return {calls_, call_, instances_, now_, server_.get()}; }
  void give_up();

  void on_answer(net::HttpResponse answer, bool ends) override;
  void on_connection() override;
  void on_silence() override;
  void on_data(ByteView) override {}  // not before an answer, from which on the call has it
  void on_end(net::HttpHeaders) override {}
  void on_reset(net::HttpReset reset) override;

  HttpCalls& calls_;
  HttpCall& call_;
  const std::uint32_t percentile_;
  const MonoTime began_;
  net::Timer timer_;  // for the second try, and then for the other one's local_request_timeout_ms
  // The other try, while there is one.
  std::unique_ptr<net::HttpStream> server_;
  Attempts instances_;
  HttpAttempt now_;
  bool asked_ = false;
  bool own_is_second_ = false;
};

}  // namespace mesh::proxy
