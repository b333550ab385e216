#include "tests/sim/proxy/client.h"

#include <algorithm>

#include "tests/sim/proxy/body.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

constexpr Duration kContinueWaitMax = seconds(3);

Fields request_head(const Call& call, Protocol protocol) {
  const Request& request = *call.request;
  const bool grpc = protocol == Protocol::Grpc;
  Fields head{{":method", request.method}, {":path", fmt::format("/{}", call.id)}};
  if (request.has_body) head.emplace_back("content-type", grpc ? "application/grpc" : "application/json");
  if (request.body.has_length) head.emplace_back("content-length", std::to_string(request.body.size()));
  if (request.has_idempotency_key) head.emplace_back("idempotency-key", "key");
  if (request.expects_continue) head.emplace_back("expect", "100-continue");
  if (request.retries) head.emplace_back("x-meshd-retries", std::to_string(*request.retries));
  if (request.user != 0) head.emplace_back("x-user", std::to_string(request.user));
  if (request.timeout != Duration{})
    head.emplace_back(grpc ? "grpc-timeout" : "x-meshd-timeout",
                      fmt::format("{}{}", to_millis(request.timeout), grpc ? "m" : ""));
  return head;
}

// The agents' messages begin with a reason code.
std::string reason_in(std::string_view message) { return std::string(message.substr(0, message.find(':'))); }

}  // namespace

class Client::Caller final : Exchange::Observer {
 public:
  Caller(Client& client, Call& call)
      : client_(client),
        clock_(client.world_.clock),
        call_(call),
        request_(*call.request),
        wire_(client.connection_for(request_)),
        exchange_(wire_.request()),
        sender_(clock_, exchange_, call.upload,
                {request_.body, Content::of_request(call), [this] { end_request(); }}) {
    PROXY_TRACE(clock_, "request {}: the client starts", call_.id);
    exchange_.observer = this;
    call_.upload.has_end = !request_.has_body;
    awaits_continue_ = request_.expects_continue;
    exchange_.send_head(request_head(call_, client.world_.scenario.protocol), call_.upload.has_end);
    clock_.after(request_.abort_after, [this] { abort(); });
    if (awaits_continue_) clock_.after(kContinueWaitMax, [this] { start_upload(); });
  }

 private:
  [[nodiscard]] bool has_left() const { return call_.left_at != kNoTime; }

  // ---- the request ----

  void on_sent() override {
    if (std::exchange(sent_, call_.upload.sent()) != call_.upload.sent()) {
      call_.client_activity.push_back(clock_.now());
      PROXY_TRACE(clock_, "request {}: the client has sent {} B", call_.id, sent_);
    }
    if (call_.end == Call::End::None)
      check_backpressure(call_, call_.upload, call_.arrivals.empty() ? 0 : call_.arrivals.back().received);
    if (!call_.upload.has_end) return awaits_continue_ ? void() : sender_.proceed();
    PROXY_TRACE(clock_, "request {}: the client has ended the request", call_.id);
    call_.upload.ended_at = clock_.now();
    if (request_.half_closes) wire_.half_close();
    if (call_.end != Call::End::None) leave();
  }

  void start_upload() {
    if (std::exchange(awaits_continue_, false)) sender_.proceed();
  }

  void end_request() {
    call_.upload.has_end = true;
    exchange_.end(Content::of_request(call_).trailers(request_.body));
  }

  // ---- the response ----

  void on_head(const Fields& head) override {
    const auto status = static_cast<int>(*number_field(head, ":status"));
    PROXY_TRACE(clock_, "request {}: the client receives status {} {}", call_.id, status,
                field(head, "x-meshd-reason"));
    call_.client_activity.push_back(clock_.now());
    if (status == 100) {
      call_.continued_at = std::min(call_.continued_at, clock_.now());
      if (!request_.expects_continue) broken(Invariant::Integrity, call_, "100 Continue without Expect");
      return start_upload();
    }
    call_.responded_at = clock_.now();
    call_.status = status;
    call_.reason = field(head, "x-meshd-reason");
    closes_ = field(head, "connection") == "close";
    if (const auto arrival = number_field(head, "x-arrival")) check_head(head, *arrival);
    if (!field(head, "grpc-status").empty()) status_fields_ = head;
    if (status < 300) start_upload();
    if (request_.read_pause == Duration{}) return;
    exchange_.set_paused(true);
    clock_.after(request_.read_pause, [this] { exchange_.set_paused(false); });
  }

  void check_head(const Fields& head, std::size_t arrival) {
    if (number_field(head, "x-request") != call_.id) sim::violation("a client received another's response");
    call_.served_by = arrival;
    const int sent = call_.arrivals[arrival].reply.status;
    if (call_.status != sent) broken(Invariant::Integrity, call_, "status {} became {}", sent, call_.status);
    for (const auto& [name, value] : head)
      if (name.starts_with("x-meshd-")) broken(Invariant::Integrity, call_, "the client received {}", name);
  }

  void on_data(ByteView data) override {
    call_.client_activity.push_back(clock_.now());
    if (!call_.served_by) {
      agent_text_.append(data);
      return;
    }
    const bool was_sent = call_.received + data.size() <= call_.arrivals[*call_.served_by].response.offered;
    if (!was_sent || data != Content::of_response(call_, *call_.served_by).bytes(call_.received, data.size()))
      broken(Invariant::Integrity, call_, "the response is corrupt after {} bytes", call_.received);
    call_.received += data.size();
  }

  void on_end(const Fields& trailers) override {
    const Fields& status = status_fields_.empty() ? trailers : status_fields_;
    if (const std::string_view message = field(status, "grpc-message"); !message.empty()) {
      agent_text_ = message;
      call_.grpc_status = number_field(status, "grpc-status");
    } else if (call_.served_by) {
      check_complete(trailers, number_field(status, "grpc-status"));
    }
    if (call_.reason.empty()) call_.reason = reason_in(agent_text_);
    PROXY_TRACE(clock_, "request {}: the client has the end, after {} B {} {}", call_.id, call_.received,
                field(status, "grpc-status"), agent_text_.substr(0, agent_text_.find('\n')));
    end(Call::End::Complete);
    if (call_.upload.ended_at != kNoTime) return leave();
    if (closes_ || awaits_continue_) clock_.after({}, [this] { abort(); });
  }

  void check_complete(const Fields& trailers, std::optional<std::int64_t> grpc_status) const {
    const Arrival& arrival = call_.arrivals[*call_.served_by];
    const Reply& reply = arrival.reply;
    const bool ended = reply.body.has_length || arrival.response.has_end;
    if (reply.ending != Reply::Ending::Complete || !ended ||
        call_.received != (reply.has_body ? reply.body.size() : 0))
      broken(Invariant::Integrity, call_, "a truncated response of {} bytes looks complete", call_.received);
    if (reply.has_body && !Content::of_response(call_, *call_.served_by).matches(reply.body, trailers))
      broken(Invariant::Integrity, call_, "the response's trailers have changed");
    if (client_.world_.scenario.protocol == Protocol::Grpc && grpc_status != reply.grpc_status)
      broken(Invariant::Integrity, call_, "gRPC status {} has changed", reply.grpc_status);
  }

  // ---- the end ----

  void on_broken(std::optional<ResetCode> code) override {
    if (has_left()) return;
    PROXY_TRACE(
        clock_, "request {}: the client's {} after {} B", call_.id,
        code ? fmt::format("stream is reset with code {}", static_cast<int>(*code)) : "connection ends",
        call_.received);
    call_.reset_code = code;
    call_.upload_broken = call_.end == Call::End::Complete;
    call_.upload_abandoned = call_.upload_broken && closes_;
    end(Call::End::Broken);
    leave();
  }

  void abort() {
    if (has_left()) return;
    PROXY_TRACE(clock_, "request {}: the client aborts", call_.id);
    call_.upload_abandoned = true;
    end(Call::End::Aborted);
    leave();
    request_.aborts_with_fin && !call_.upload.has_end ? wire_.close() : exchange_.reset(ResetCode::Cancel);
  }

  void end(Call::End how) {
    if (call_.end != Call::End::None) return;
    call_.end = how;
    call_.ended_at = clock_.now();
  }

  void leave() {
    if (has_left()) return;
    call_.left_at = clock_.now();
    sender_.stop();
    if (--client_.unfinished_ == 0) client_.on_done_();
  }

  Client& client_;
  Clock& clock_;
  Call& call_;
  const Request& request_;
  Wire& wire_;
  Exchange& exchange_;
  BodySender sender_;
  Fields status_fields_;  // of a gRPC response without trailers
  std::string agent_text_;
  std::size_t sent_ = 0;
  bool awaits_continue_ = false;
  bool closes_ = false;
};

Client::Client(const World& world, std::function<void()> on_done)
    : world_(world), on_done_(std::move(on_done)), unfinished_(world.scenario.requests.size()) {
  for (const Request& request : world.scenario.requests) {
    Call& call =
        world.history.calls.emplace_back(Call{.id = world.history.calls.size(), .request = &request});
    world.clock.at(request.start,
                   [this, &call] { callers_.push_back(std::make_unique<Caller>(*this, call)); });
  }
}

Client::~Client() = default;

Wire& Client::connection_for(const Request& request) {
  auto& wires = request.http2 ? http2_ : http1_;
  for (const auto& wire : wires)
    if (wire->accepts_requests()) return *wire;
  Socket& socket = world_.network.open();
  socket.connect({kLoopback, kOutboundPort});
  const auto make = request.http2                               ? make_http2_wire
                    : world_.scenario.protocol == Protocol::Tcp ? make_tcp_wire
                                                                : make_http1_wire;
  return *wires.emplace_back(make(socket, nullptr));
}

void Client::close_connections() {
  for (const auto* wires : {&http1_, &http2_})
    for (const auto& wire : *wires) wire->close();
}

}  // namespace mesh::proxy_sim
