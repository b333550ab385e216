// What telemetry must remember about one HTTP request until it has ended. A core: time is an argument.
// One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "agent/proxy/snapshot/snapshot.h"
#include "model/telemetry/call_result.h"
#include "net/http1/message.h"

namespace mesh::proxy {

class CallRecord {
 public:
  // It counts as retried once another attempt has ended.
  struct FailedAttempt {
    ServiceName service;
    std::shared_ptr<const MeshEndpoint> endpoint;
    model::ReasonCode reason = model::ReasonCode::Connected;
    std::uint32_t tries = 0;  // its number
  };

  explicit CallRecord(MonoTime now) : arrived_at_(now), received_at_(now) {}

  void set_arrival(MonoTime now) { arrived_at_ = now; }
  void on_request_end(MonoTime now) { received_at_ = now; }
  // The client has closed its side after a complete request, and before the response.
  void on_client_closed(MonoTime now);
  // For each response, with the reason if another agent has generated it.
  void on_response(std::optional<model::ReasonCode> refusal) { refusal_ = refusal; }
  void on_failure(FailedAttempt attempt) { failed_ = std::make_unique<FailedAttempt>(std::move(attempt)); }
  void keep_response_headers(const net::HttpHeaders& headers) {
    response_headers_ = std::make_unique<net::HttpHeaders>(headers);
  }

  // `time`, or when the client gave up if that was earlier.
  [[nodiscard]] MonoTime waited_until(MonoTime time) const {
    return abandoned_ms_ == 0 ? time : std::min(time, arrived_at_ + milliseconds(abandoned_ms_));
  }
  // Notes that reports include its time up to `age`, in whole milliseconds. Returns the part that is new.
  [[nodiscard]] Duration tally_until(Duration age);
  [[nodiscard]] Duration tallied() const { return milliseconds(tallied_ms_); }

  // Corrects how the request ended in this agent by what has been recorded.
  [[nodiscard]] model::CallEnd conclude(model::CallEnd end) const;

  [[nodiscard]] MonoTime arrived_at() const { return arrived_at_; }
  [[nodiscard]] MonoTime received_at() const { return received_at_; }  // the end of the request
  [[nodiscard]] std::optional<model::ReasonCode> refusal() const { return refusal_; }
  [[nodiscard]] const FailedAttempt* last_failure() const { return failed_.get(); }
  [[nodiscard]] const net::HttpHeaders* response_headers() const { return response_headers_.get(); }

 private:
  MonoTime arrived_at_;
  MonoTime received_at_;
  std::unique_ptr<FailedAttempt> failed_;               // only if the worker's CallTally is enabled
  std::unique_ptr<net::HttpHeaders> response_headers_;  // only while tapped
  std::uint32_t abandoned_ms_ = 0;                      // after the arrival; 0: the client has not left
  std::uint32_t tallied_ms_ = 0;
  std::optional<model::ReasonCode> refusal_;
};

}  // namespace mesh::proxy
