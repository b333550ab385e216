#include "agent/proxy/http/call/call_record.h"

#include "tests/test.h"

namespace mesh::proxy::call_record_test {

using model::ReasonCode;

const MonoTime kArrival{seconds(1)};

model::CallEnd response(int status) {
  return {.http = true, .status = status, .responded = true, .took = seconds(9)};
}

TEST_CASE("a request counts as abandoned if its client closed while waiting, unless it then failed") {
  CallRecord record(kArrival);
  record.on_request_end(kArrival + seconds(2));
  record.on_client_closed(kArrival + seconds(2) + milliseconds(1));  // a half-close
  EXPECT_EQ(record.conclude(response(200)).status, 200);
  EXPECT(record.waited_until(kArrival + seconds(9)) == kArrival + seconds(9));
  record.on_client_closed(kArrival + seconds(3));
  EXPECT(record.waited_until(kArrival + seconds(9)) == kArrival + seconds(3));
  const model::CallEnd end = record.conclude(response(200));
  EXPECT(end.reason == ReasonCode::ResetBySource);
  EXPECT(end.took == seconds(3));
  EXPECT_EQ(record.conclude(response(500)).status, 500);
}

TEST_CASE("another agent's reason counts only if the client got that response") {
  CallRecord record(kArrival);
  record.on_response(ReasonCode::ConnectRefused);
  EXPECT(record.conclude(response(503)).reason == ReasonCode::ConnectRefused);
  EXPECT(record.conclude({.reason = ReasonCode::ResetBySource}).reason == ReasonCode::ResetBySource);
  EXPECT(record.conclude({.reason = ReasonCode::AnswerTimeout, .responded = true}).reason ==
         ReasonCode::AnswerTimeout);
  EXPECT(record.conclude({.established = true, .responded = true}).reason == ReasonCode::Connected);
  record.on_response(std::nullopt);
  EXPECT(record.conclude(response(200)).reason == ReasonCode::Connected);
}

}  // namespace mesh::proxy::call_record_test
