#include "tests/sim/proxy/application.h"

#include <algorithm>

#include "base/text/integer.h"
#include "tests/sim/proxy/body.h"
#include "tests/sim/proxy/invariant.h"

namespace mesh::proxy_sim {
namespace {

std::optional<Duration> time_left_in(const Fields& head) {
  if (const auto millis = number_field(head, "x-meshd-timeout")) return milliseconds(*millis);
  const std::string_view grpc = field(head, "grpc-timeout");
  if (grpc.empty()) return std::nullopt;
  const Duration unit = grpc.back() == 'n'   ? nanoseconds(1)
                        : grpc.back() == 'u' ? microseconds(1)
                        : grpc.back() == 'm' ? milliseconds(1)
                                             : seconds(1);
  return unit * parse_integer<std::int64_t>(grpc.substr(0, grpc.size() - 1)).value_or(0);
}

}  // namespace

class Application::Handler final : Exchange::Observer {
 public:
  Handler(Application& owner, Wire& wire, Exchange& exchange)
      : owner_(owner), clock_(owner.world_.clock), wire_(wire), exchange_(exchange) {
    exchange_.observer = this;
  }

 private:
  [[nodiscard]] const Reply& reply() const { return arrival_->reply; }
  [[nodiscard]] bool is_over() const {
    return arrival_->broken_at != kNoTime || arrival_->lost_at != kNoTime;
  }
  [[nodiscard]] bool is_grpc() const { return owner_.protocol_ == Protocol::Grpc; }
  [[nodiscard]] bool is_instance() const { return owner_.role_ == Role::Instance; }

  [[nodiscard]] Duration keep_alive_timeout() const { return owner_.world_.scenario.keep_alive_timeout; }

  template <class... Args>
  void note(fmt::format_string<Args...> format, Args&&... args) {
    if (is_instance()) call_->application_activity.push_back(clock_.now());
    PROXY_TRACE(clock_, "request {}: {} {}", call_->id,
                is_instance() ? fmt::format("copy {} at instance {}", number_, owner_.instance_)
                : owner_.role_ == Role::Mirror ? "the mirror"
                                               : "the authorizer",
                fmt::format(format, std::forward<Args>(args)...));
  }

  // ---- the request ----

  void on_head(const Fields& head) override {
    call_ = &owner_.world_.history.calls.at(*parse_integer<std::size_t>(field(head, ":path").substr(1)));
    auto& arrivals = is_instance()                  ? call_->arrivals
                     : owner_.role_ == Role::Mirror ? call_->mirrored
                                                    : call_->queries;
    number_ = arrivals.size();
    arrival_ = &arrivals.emplace_back(Arrival{.instance = owner_.instance_,
                                              .reply = choose_reply(),
                                              .at = clock_.now(),
                                              .on_reused_connection = wire_.requests > 1,
                                              .time_left = time_left_in(head)});
    note("arrives");
    if (is_instance()) check_head(head);
    if (keep_alive_timeout() != Duration{}) check_idle_time();
    if (reply().ending == Reply::Ending::GoAway) return break_off();
    if (!field(head, "expect").empty() && reply().sends_continue && reply().after_bytes != 0) {
      arrival_->continued_at = clock_.now();
      exchange_.send_head({{":status", "100"}}, false);
    }
    if (reply().read_pause != Duration{}) {
      exchange_.set_paused(true);
      clock_.after(reply().read_pause, [this] { exchange_.set_paused(false); });
    }
    if (reply().ends_at_deadline && arrival_->time_left)
      clock_.after(*arrival_->time_left - milliseconds(2), [this] { break_off(); });
    if (reply().after_bytes == 0) start_reply();
  }

  [[nodiscard]] Reply choose_reply() const {
    const Request& request = *call_->request;
    if (owner_.role_ == Role::Authorizer)
      return {.delay = request.authorizer_delay,
              .status = request.authorized ? 200 : 403,
              .has_body = false,
              .body = {}};
    if (!is_instance()) return {};
    if (owner_.world_.scenario.has_trouble(Trouble::Kind::Errors, owner_.instance_, clock_.now()))
      return {
          .status = is_grpc() ? 200 : 503, .grpc_status = is_grpc() ? 14 : 0, .has_body = false, .body = {}};
    return request.replies[std::min(number_, request.replies.size() - 1)];
  }

  void check_head(const Fields& head) const {
    if (field(head, ":method") != call_->request->method)
      broken(Invariant::Integrity, *call_, "the method has changed");
    for (const auto& [name, value] : head)
      if (name.starts_with("x-meshd-") && name != "x-meshd-timeout")
        broken(Invariant::Integrity, *call_, "the application received {}", name);
  }

  // A request that comes close to the timeout is rarely lost, so the margin itself is checked.
  void check_idle_time() const {
    if (wire_.requests == 1 || call_->request->is_idempotent()) return;
    const Duration idle = clock_.now() - wire_.responded_at;
    if (idle > std::max<Duration>(seconds(1), keep_alive_timeout() / 2) + milliseconds(100))
      broken(Invariant::Repetition, *call_, "a POST used a connection that was idle for {} ms",
             idle / milliseconds(1));
  }

  void on_data(ByteView data) override {
    const bool was_sent = arrival_->received + data.size() <= call_->upload.offered;
    if (!was_sent || data != Content::of_request(*call_).bytes(arrival_->received, data.size()))
      broken(Invariant::Integrity, *call_, "the upload is corrupt after {} bytes", arrival_->received);
    arrival_->received += data.size();
    if (is_instance()) call_->application_activity.push_back(clock_.now());
    if (arrival_->received >= reply().after_bytes) start_reply();
  }

  void on_end(const Fields& trailers) override {
    note("is complete with {} B", arrival_->received);
    arrival_->request_ended_at = clock_.now();
    start_reply();
    if (owner_.role_ == Role::Authorizer) return;
    const Body& body = call_->request->body;
    if (arrival_->received != body.size() || (!body.has_length && !call_->upload.has_end))
      broken(Invariant::Integrity, *call_, "a truncated upload of {} bytes looks complete",
             arrival_->received);
    if (!Content::of_request(*call_).matches(body, trailers))
      broken(Invariant::Integrity, *call_, "the request's trailers have changed");
  }

  void on_half_close() override {
    note("is half-closed");
    arrival_->half_closed_at = clock_.now();
  }

  // ---- the reply ----

  void start_reply() {
    if (!std::exchange(replying_, true)) clock_.after(reply().delay, [this] { respond(); });
  }

  void respond() {
    if (is_over()) return;
    if (reply().status == 0) return break_off();
    note("gets status {}", reply().status);
    arrival_->responded_at = clock_.now();
    const bool completes = reply().ending == Reply::Ending::Complete;
    Fields head{{":status", std::to_string(reply().status)}};
    if (is_instance())
      head.insert(head.end(),
                  {{"x-request", std::to_string(call_->id)}, {"x-arrival", std::to_string(number_)}});
    if (reply().forges_reason) head.emplace_back("x-meshd-reason", "CONNECT_REFUSED");
    if (owner_.world_.scenario.announces_keep_alive)
      head.emplace_back("keep-alive", fmt::format("timeout={}", keep_alive_timeout() / seconds(1)));
    if (is_grpc()) head.emplace_back("content-type", "application/grpc");
    if (is_grpc() && !reply().has_body) head.emplace_back("grpc-status", std::to_string(reply().grpc_status));
    if (reply().has_body && reply().body.has_length)
      head.emplace_back("content-length", std::to_string(reply().body.size() + (completes ? 0 : 1)));
    if (reply().closes && owner_.protocol_ == Protocol::Http1) wire_.go_away();
    arrival_->response.has_end = !reply().has_body;
    exchange_.send_head(head, arrival_->response.has_end);
    const auto finish = [this, completes] { completes ? end_response() : break_off(); };
    sender_.emplace(clock_, exchange_, arrival_->response,
                    BodySender::Job{reply().body, Content::of_response(*call_, number_), finish, completes});
  }

  void on_sent() override {
    if (is_over()) return;
    note("has sent {} B{}", arrival_->response.sent(), arrival_->response.has_end ? " and the end" : "");
    if (call_->served_by.value_or(number_) == number_)
      check_backpressure(*call_, arrival_->response, call_->received);
    if (!arrival_->response.has_end) return sender_->proceed();
    arrival_->response.ended_at = wire_.responded_at = clock_.now();
    if (keep_alive_timeout() != Duration{})
      clock_.after(keep_alive_timeout(), [this, requests = wire_.requests] { close_if_unused(requests); });
    exchange_.set_paused(false);
    clock_.after(reply().drops_upload_after, [this] { drop_upload(); });
    if (!reply().closes || owner_.protocol_ == Protocol::Http1 || arrival_->request_ended_at != kNoTime)
      return;
    arrival_->broken_at = clock_.now();
    exchange_.reset(ResetCode::NoError);
  }

  // The history omits this close, because it excuses no failure.
  void close_if_unused(std::size_t requests) {
    if (wire_.requests == requests && !wire_.is_closed()) wire_.go_away();
  }

  void drop_upload() {
    if (is_over() || arrival_->request_ended_at != kNoTime) return;
    note("is dropped after its response");
    arrival_->broken_at = clock_.now();
    exchange_.reset(ResetCode::Internal);
  }

  void end_response() {
    arrival_->response.has_end = true;
    Fields trailers = Content::of_response(*call_, number_).trailers(reply().body);
    if (is_grpc()) trailers.emplace_back("grpc-status", std::to_string(reply().grpc_status));
    exchange_.end(trailers);
  }

  void break_off() {
    using enum Reply::Ending;
    if (is_over()) return;
    if (sender_) sender_->stop();
    note("is {} by the application", arrival_->was_refused() ? "refused" : "broken off");
    arrival_->broken_at = clock_.now();
    const Reply::Ending ending = reply().ending;
    if (ending == ResetStream || ending == Refuse)
      return exchange_.reset(ending == Refuse ? ResetCode::Refused : reply().code);
    if (owner_.protocol_ == Protocol::Http2 || is_grpc())
      owner_.world_.history.closings.push_back({owner_.instance_, clock_.now(), call_});
    if (ending == GoAway) return wire_.go_away_before(exchange_);
    ending == Close ? wire_.close() : wire_.abort();
  }

  void on_broken(std::optional<ResetCode>) override {
    if (is_over()) return;
    note("is cancelled after {} B", arrival_->received);
    arrival_->lost_at = clock_.now();
    if (sender_) sender_->stop();
  }

  Application& owner_;
  Clock& clock_;
  Wire& wire_;
  Exchange& exchange_;
  Call* call_ = nullptr;
  Arrival* arrival_ = nullptr;
  std::size_t number_ = 0;  // of the arrival
  std::optional<BodySender> sender_;
  bool replying_ = false;
};

Application::Application(const World& world, Role role, std::size_t instance)
    : world_(world),
      role_(role),
      instance_(instance),
      protocol_(role == Role::Authorizer ? Protocol::Http1 : world.scenario.protocol) {
  listen();
}

Application::~Application() = default;

void Application::listen() {
  listener_ = &world_.network.open();
  listener_->local = {kLoopback, role_ == Role::Instance ? instance_port(instance_)
                                 : role_ == Role::Mirror ? kMirrorPort
                                                         : kAuthorizerPort};
  listener_->on_event = [this] { accept(); };
  listener_->listen();
}

void Application::accept() {
  const auto make = protocol_ == Protocol::Tcp     ? make_tcp_wire
                    : protocol_ == Protocol::Http1 ? make_http1_wire
                                                   : make_http2_wire;
  while (Socket* const socket = listener_->accept())
    wires_.push_back(make(*socket, [this](Wire& wire, Exchange& exchange) { on_request(wire, exchange); }));
}

void Application::on_request(Wire& wire, Exchange& exchange) {
  handlers_.push_back(std::make_unique<Handler>(*this, wire, exchange));
}

void Application::go_away() {
  if (world_.clock.now() != Time{}) world_.history.closings.push_back({instance_, world_.clock.now()});
  for (const auto& wire : wires_) wire->go_away();
}

void Application::begin(Trouble::Kind kind) {
  if (kind == Trouble::Kind::QueueFull) listener_->set_queue_full(true);
  if (kind == Trouble::Kind::Refuses) listener_->close();
  if (kind == Trouble::Kind::Refuses || kind == Trouble::Kind::ClosesIdle) go_away();
}

void Application::end(Trouble::Kind kind) {
  if (kind == Trouble::Kind::QueueFull) listener_->set_queue_full(false);
  if (kind == Trouble::Kind::Refuses) listen();
}

}  // namespace mesh::proxy_sim
