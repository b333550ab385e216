#include "agent/proxy/http/call/response_writer.h"

#include <utility>

#include "agent/proxy/http/cache_control.h"
#include "agent/proxy/http/call/attempt_outcome.h"
#include "base/mutant.h"
#include "net/http/grpc_web.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// After this many informational responses, one per second is forwarded.
constexpr unsigned kInformationalBurst = 32;

// Nothing if no reset means this status.
std::optional<net::Http2Error> reset_for_grpc_status(int status) {
  using enum net::Http2Error;
  for (const net::Http2Error code : {Cancel, Internal, EnhanceYourCalm, InadequateSecurity})
    if (net::grpc_status_of(grpc_meaning_of(code)) == status) return code;
  return std::nullopt;
}

}  // namespace

void ResponseWriter::inform(net::HttpResponse&& response, Duration elapsed) {
  if (informed_ >= kInformationalBurst + elapsed / seconds(1)) return;
  ++informed_;
  stream_->answer(std::move(response), false);
}

void ResponseWriter::translate_error(net::HttpResponse& response, const EndReport& report) {
  metrics_.count_grpc(to_grpc_error(response, report));
  ended_ = true;
}

void ResponseWriter::begin(net::HttpResponse&& response, const Head& head) {
  status_ = head.status;
  ended_ = ended_ || head.ends;
  if (client_ != Client::Agent && net::is_grpc(response.headers)) messages_.emplace(0);
  if (head.grpc_status) count_grpc(*head.grpc_status);
  filter_headers(response, nullptr);
  if (!head.cookie.empty()) response.headers.add("set-cookie", head.cookie);
  stream_->answer(std::move(response), ended_);
}

void ResponseWriter::switch_protocol(net::HttpResponse&& response) {
  status_ = response.status;
  for (const auto& filter : filters_) filter->on_upgrade(response);
  stream_->answer(std::move(response), false);
}

void ResponseWriter::go_away() {
  if (going_away_) stream_->send(going_away_->leave());
}

ResponseWriter::Written ResponseWriter::write(ByteView data) {
  const std::size_t size = data.size();
  body_bytes_ += size;
  Written written{filter_body(data)};
  if (messages_) (void)messages_->take(data);
  const GoingAway::Passing passing = going_away_ ? going_away_->pass(data) : GoingAway::Passing{data};
  const bool has_room = stream_->send(passing.data);
  if (!passing.close.empty()) stream_->send(passing.close);
  if (MESH_MUTANT(ProxyResponseWindowLeaks) && !has_room) owed_ = 0;
  (has_room ? written.consumed : owed_) += size;
  return written;
}

void ResponseWriter::end(net::HttpHeaders trailers) {
  if (const auto status = grpc_status_in(trailers)) count_grpc(*status);
  going_away_.reset();
  if (!ended_) send_trailers(std::move(trailers));
}

// Agents and telemetry judge an error by its HTTP status, so only an application gets the gRPC form.
void ResponseWriter::respond(const EndReport& report, const Local& local) {
  const int grpc = report.answer && is_grpc() ? report.answer->grpc_status : 0;
  if (grpc != 0) count_grpc(grpc);
  net::HttpResponse response = local_response(report, grpc);
  const bool was_reset =
      report.reason == ReasonCode::ResetByDestination || report.reason == ReasonCode::HostLost;
  const int status = grpc != 0 && was_reset ? status_of(report.reason) : response.status;
  const bool is_grpc_error = response.status >= 400 && report.reason != ReasonCode::Connected && is_grpc();
  if (client_ == Client::Agent) {
    if (is_grpc_error) add_grpc_message(response.headers, report);
    adapt_reason_for_agent(report.reason, response.headers);
    if (report.reason == ReasonCode::ConnectTimeout && !local.dialing)
      response.headers.add(kLimitHeader, kFinalTimeoutMark);
  } else if (is_grpc_error) {
    metrics_.count_grpc(to_grpc_error(response, report));
  }

  const Bytes generated = std::exchange(response.body, {});
  ByteView body = generated;
  filter_headers(response, &report);
  if (!body.empty()) (void)filter_body(body);  // the request ends in any case
  status_ = is_grpc_error || grpc != 0 ? status : response.status;
  response.headers.add("date", local.date);
  if (!body.empty()) response.headers.add("content-length", std::to_string(body.size()));
  response.body = body;
  response.closes = local.closes;
  net::answer_whole(*stream_, std::move(response), request_.head.method == net::HttpMethod::Head);
}

bool ResponseWriter::reset(net::Http2Error code, ReasonCode reason) {
  if (stream_->has_own_connection() || !stream_->reset(code)) return false;
  if (status_ == 0) status_ = status_of(reason);
  return true;
}

// Within a message, grpc-go would report INTERNAL for any trailers, so a reset carries the status.
bool ResponseWriter::abort(int grpc_status, const EndReport& report) {
  if (ended_) return false;
  if (messages_ && messages_->between_messages()) {
    end_with_grpc_status(grpc_status, report);
    return true;
  }
  const auto code = is_grpc() ? reset_for_grpc_status(grpc_status) : std::nullopt;
  return code && reset(*code, report.reason);
}

// No reset means UNAVAILABLE, so these trailers follow even a partial message. gRPC-Web carries its trailers
// in the body, where they cannot.
bool ResponseWriter::abort_unavailable(const EndReport& report) {
  if (ended_ || (!messages_ && !MESH_MUTANT(ProxyTruncationHidden)) ||
      (client_ == Client::GrpcWeb && !messages_->between_messages()))
    return false;
  end_with_grpc_status(net::grpc_status_of(Code::Unavailable), report);
  return true;
}

void ResponseWriter::filter_headers(net::HttpResponse& response, const EndReport* local) const {
  for (auto at = filters_.rbegin(); at != filters_.rend(); ++at) (*at)->on_response_headers(response, local);
  if (request_.is_private) make_private(response);
}

// Returns the first verdict. Every filter still sees the data that will be sent.
Verdict ResponseWriter::filter_body(ByteView& data) const {
  Verdict first;
  for (auto at = filters_.rbegin(); at != filters_.rend(); ++at)
    if (Verdict verdict = (*at)->on_response_body(data); !first) first = std::move(verdict);
  return first;
}

void ResponseWriter::send_trailers(net::HttpHeaders&& trailers) {
  ended_ = true;
  for (auto at = filters_.rbegin(); at != filters_.rend(); ++at) {
    if (const ByteView suffix = (*at)->response_suffix(); !suffix.empty()) stream_->send(suffix);
    (*at)->on_response_trailers(trailers);
  }
  stream_->end(std::move(trailers));
}

void ResponseWriter::end_with_grpc_status(int grpc_status, const EndReport& report) {
  net::HttpHeaders trailers;
  add_grpc_status(trailers, grpc_status, report);
  count_grpc(grpc_status);
  send_trailers(std::move(trailers));
}

void ResponseWriter::count_grpc(int status) {
  metrics_.count_grpc(status);
  grpc_status_ = status;
}

}  // namespace mesh::proxy
