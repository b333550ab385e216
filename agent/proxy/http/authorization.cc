#include "agent/proxy/http/authorization.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/http/http_trace.h"
#include "agent/proxy/transport/listener_guard.h"
#include "agent/proxy/worker_context.h"
#include "base/text/time_text.h"
#include "model/routing/config_entry.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

constexpr std::uint32_t kStatusOnError = 403;

// ---- who asks, as HttpCall sees it ----

// Hands on what a service of the mesh answers.
class AnswerStream final : public net::HttpStream {
 public:
  explicit AnswerStream(net::HttpStreamObserver& to) : to_(to) {}
  void set_observer(net::HttpStreamObserver*) override {}  // a question has no body, and is given up with its HttpCalls
  void answer(net::HttpResponse head, bool ends) override {
    to_.on_answer(std::move(head), ends);
    if (ends) to_.on_end({});
  }
  bool send(ByteView data) override {
    to_.on_data(data);
    return true;
  }
  void end(net::HttpHeaders trailers) override { to_.on_end(std::move(trailers)); }
  void consume(std::size_t) override {}

 private:
  net::HttpStreamObserver& to_;
};

// ---- the question ----

net::HttpRequest question_of(const model::HttpAuthorizer& http, const Authorization::About& about) {
  const net::HttpRequest& request = about.request;
  net::HttpRequest out;
  out.method = request.method;
  out.method_text = request.method_text;
  out.target = http.path_prefix.ends_with('/') && request.target.starts_with('/') ? http.path_prefix + request.target.substr(1) : http.path_prefix + request.target;
  const auto is_ours = [&http](std::string_view name) {  // also with `_`, which programs may not tell from `-`
    const auto& added = http.authorization_request.headers_to_add;
    return model::names_header({{.prefix = "x-meshd-"}}, name) ||
           std::any_of(added.begin(), added.end(), [&name](const model::HeaderValue& one) { return model::names_header({{.exact = one.key}}, name); });
  };
  for (const auto& [name, value] : request.headers.fields()) {
    const bool always = model::same_name(name, "host") || model::same_name(name, "authorization");
    if (!is_ours(name) && !model::is_framing_header(name) && (always || names_header(http.authorization_request.allowed_headers, name))) out.headers.add(name, value);
  }
  for (const model::HeaderValue& one : http.authorization_request.headers_to_add) out.headers.set(one.key, one.value);
  out.headers.set(kCallerHeader, about.caller);
  out.headers.set(kServiceHeader, about.service);
  if (request.headers.get(kServiceHeader)) out.headers.set(kNestedQueryHeader, "1");
  if (!request.upgrade.empty()) out.headers.set(kUpgradeHeader, request.upgrade);
  out.headers.add("content-length", "0");
  if (about.trace != nullptr) about.trace->tell(SpanKind::Server, out.headers);
  return out;
}

bool is_clients(const model::AuthorizationResponse& declared, std::string_view name) {
  if (model::is_framing_header(name) || model::same_name(name, "date")) return false;  // they are ours
  return declared.allowed_client_headers.empty() || model::same_name(name, "www-authenticate") || model::same_name(name, "location") ||
         names_header(declared.allowed_client_headers, name);
}

}  // namespace

Authorization::Authorization(WorkerContext& worker, std::shared_ptr<const model::ExtAuthz> by, About about, OnDone on_done)
    : worker_(worker), by_(std::move(by)), service_(about.service), on_done_(std::move(on_done)), began_(worker.loop().now()), timer_(worker.loop(), [this] { time_passed(); }) {
  const model::AuthorizerTarget& target = http().target;
  timer_.start_after(target.timeout == Duration{} ? model::kAuthorizerTimeDefault : target.timeout);
  if (target.uri.empty()) ask_service(model::fold_name(target.service.name), question_of(http(), about));
  else ask_port(question_of(http(), about));
}

Authorization::~Authorization() { let_go(); }

void Authorization::ask_port(net::HttpRequest question) {
  const auto port = model::authorizer_port(http().target.uri);
  if (!port.ok()) return fail(port.error().message);
  // For each request, because all services share the connections to a port.
  if (const Status allowed = check_authorizer_owner(*worker_.snapshot(), service_, *port); !allowed.ok()) return fail(allowed.error().message);
  question_ = question;
  const bool single_use = carries_connection_login(question.headers);
  stream_ = worker_.http().authorizer(*port, single_use).request(std::move(question), true, *this);
}

// A kept connection may have been closed just then, and a question does no harm when it is asked twice.
void Authorization::on_reset(net::HttpReset reset) {
  const bool again = stream_ != nullptr && reset.again != net::HttpReset::Again::Elsewhere && answer_.status == 0 && !decided_ && !std::exchange(asked_again_, true);
  if (!again) return fail(std::move(reset.why.message));
  ask_port(std::move(question_));
}

// By its resolver: routes and shares are for its other callers. Its questions are as bounded as the requests that they are about.
void Authorization::ask_service(const std::string& service, net::HttpRequest question) {
  const Party party{service_, service};
  if (const Status place = worker_.admit(party, true); !place.ok()) return fail(place.error().message);
  party_ = party;
  std::shared_ptr<model::RouteWay> way;
  if (const auto chain = find_chain(*worker_.snapshot(), service)) {
    way = std::make_shared<model::RouteWay>();
    way->targets = chain->targets();
  }
  const HttpOrigin asker{Direction::Outbound, CallerName::of_service(service_), ServiceName::local(service), {}, net::Endpoint(net::IpAddress::loopback(), 0)};
  calls_ = std::make_unique<HttpCalls>(worker_, asker, [this](const EndReport& report) {
    if (!decided_) fail(fmt::format("{}: {}", enum_text(report.reason), report.text));
  });
  net::HttpStreamObserver& observer = *this;
  calls_->ask_once(std::make_unique<AnswerStream>(observer), std::move(question), true, std::move(way), {});
}

// ---- the answer ----

void Authorization::on_answer(net::HttpResponse head, bool) {
  if (head.status < 200) return;
  if (const auto reason = head.headers.get(kReasonHeader)) fault_ = *reason;
  else if (is_server_failure(head.status)) fault_ = fmt::format("it returned status {}", head.status);
  answer_ = std::move(head);
}

void Authorization::on_data(ByteView data) {
  if (stream_) stream_->consume(data.size());
  if (decided_) return;
  if (answer_.body.size() + data.size() <= kAuthorizerAnswerBytesMax) return void(answer_.body.append(data));
  answer_.body.clear();
  decide();
}

void Authorization::fail(std::string why) {
  if (!decided_) fault_ = std::move(why);
  decide();
}

// The call goes on in the loop's next turn: it may be what made the question.
void Authorization::decide() {
  if (!std::exchange(decided_, true)) timer_.start_after({});
}

void Authorization::time_passed() {
  took_ = std::chrono::round<std::chrono::microseconds>(worker_.loop().now() - began_);
  if (!std::exchange(decided_, true) || (fault_.empty() && answer_.status == 0)) fault_ = "no response within " + format_duration(took_);
  let_go();
  if (!on_done_) return;
  OnDone done = std::move(on_done_);
  done();
}

void Authorization::stop() {
  on_done_ = nullptr;
  timer_.stop();
  let_go();
}

void Authorization::let_go() {
  stream_.reset();
  if (calls_ == nullptr) return;
  calls_->stop({ReasonCode::ResetBySource, "the authorization request was canceled", {}});
  worker_.loop().destroy_later(std::move(calls_));
  worker_.leave(party_);
}

// ---- what follows from it ----

std::string_view Authorization::result() const { return !fault_.empty() ? "failed" : allows() ? "allowed" : "denied"; }

std::string Authorization::told() const { return fmt::format("{} {} in {}", describe(http().target), result(), format_duration(took_)); }

std::optional<EndReport> Authorization::refusal() const {
  // The authorizer's contract or size limit rejected the query. A client can cause that, so it is not an outage.
  constexpr int kQueryRejected[] = {400, 404, 405, 413, 414, 415, 431};
  const bool too_large = answer_.headers.get(kReasonHeader) == enum_text(ReasonCode::MessageTooLarge);  // in gRPC's form, with status 200
  const bool is_outage = !fault_.empty() && !too_large && std::ranges::count(kQueryRejected, answer_.status) == 0;
  if (allows() || (is_outage && by_->failure_mode_allow)) return std::nullopt;
  OwnAnswer answer;
  if (!fault_.empty()) {
    answer.status = static_cast<int>(by_->status_on_error == 0 ? kStatusOnError : by_->status_on_error);
    answer.grpc_status = net::grpc_status_of(Code::Unavailable);
    return answered_with(std::move(answer), ReasonCode::NoAuthorizer, fmt::format("external authorizer {} for {} is unavailable: {}", describe(http().target), service_, fault_));
  }
  answer.status = answer_.status;
  answer.grpc_status = net::grpc_status_of(answer_.status == 401 ? Code::Unauthenticated : Code::Denied);
  answer.body = answer_.body;
  for (const auto& [name, value] : answer_.headers.fields())
    if (is_clients(http().authorization_response, name)) answer.headers.add(name, value);
  return answered_with(std::move(answer), ReasonCode::DeniedByAuthorizer, fmt::format("{} returned status {}", describe(http().target), answer_.status));
}

void Authorization::clean(net::HttpHeaders& headers) const {
  headers.remove_if([this](const auto& field) { return names_header(http().authorization_response.allowed_upstream_headers, field.first); });
}

void Authorization::change(net::HttpHeaders& headers) const {
  clean(headers);
  if (!allows()) return;
  const model::AuthorizationResponse& declared = http().authorization_response;
  for (const auto& [name, value] : answer_.headers.fields()) {
    const bool wanted = names_header(declared.allowed_upstream_headers, name) || names_header(declared.allowed_upstream_headers_to_append, name);
    if (wanted && !model::is_framing_header(name)) headers.add(name, value);
  }
}

}  // namespace mesh::proxy
