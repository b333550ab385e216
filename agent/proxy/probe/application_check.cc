#include "agent/proxy/probe/application_check.h"

#include <utility>

#include "agent/proxy/auth/client_ip.h"
#include "agent/proxy/transport/caller_header.h"
#include "agent/proxy/worker_context.h"

namespace mesh::proxy {
namespace {

// HTTP/1.0 needs no Host header, which Redis would log as an attack.
constexpr std::string_view kHttp1Check = "OPTIONS * HTTP/1.0\r\nUser-Agent: meshd-probe\r\n\r\n";
// The client preface and an empty SETTINGS frame (RFC 9113, section 3.4).
constexpr std::string_view kHttp2Check{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0", 33};
constexpr std::size_t kDetectionBytes = 5;

}  // namespace

std::optional<DetectedProtocol> detect_protocol(ByteView response) {
  if (response.size() < kDetectionBytes) return std::nullopt;
  if (response.starts_with("HTTP/")) return DetectedProtocol::Http1;
  if (response.starts_with("\x15\x03")) return DetectedProtocol::Tls;  // an alert record
  const bool settings_frame = response[0] == 0 && response[3] == 4 && response[4] == 0;
  return settings_frame ? DetectedProtocol::Http2 : DetectedProtocol::Other;
}

ProbePermission authorize_probe(const ProxySnapshot& snapshot, const std::string& source,
                                const std::string& service, model::Protocol protocol) {
  model::Decision decision = authorize(snapshot, source, service);
  const bool external = decision.allowed && !decision.granted && snapshot.authorizers->contains(service);
  const bool per_request = decision.by_request || decision.token || external;
  if (external) decision = {false, model::ReasonCode::DeniedByAuthorizer, {}};
  const bool allowed = decision.allowed;
  return {.decision = std::move(decision),
          .connect = allowed || (per_request && protocol != model::Protocol::Tcp),
          .send_request = allowed && !per_request};
}

ApplicationCheck::ApplicationCheck(WorkerContext& worker, Options options, OnDone on_done)
    : worker_(worker),
      options_(std::move(options)),
      on_done_(std::move(on_done)),
      start_timer_(worker.loop(), [this] { start(); }),
      response_timer_(worker.loop(), [this] { on_detected(DetectedProtocol::NoResponse); }) {
  start_timer_.start_after({});
}

void ApplicationCheck::start() {
  const ProxySnapshot& snapshot = *worker_.snapshot();
  const LocalInstance* instance = find_instance(snapshot, options_.instance, options_.service);
  const auto protocol = instance == nullptr ? model::Protocol::Tcp : protocol_of(*instance, options_.port);
  bool send_request = protocol != model::Protocol::Tcp;
  if (!options_.source.empty()) {
    const ProbePermission permission = authorize_probe(snapshot, options_.source, options_.service, protocol);
    if (!permission.connect) {
      std::exchange(on_done_, {})({static_cast<std::uint32_t>(permission.decision.reason),
                                   "denied by the destination's policy", permission.decision.rule});
      return;
    }
    send_request = send_request && permission.send_request;
  }
  if (instance == nullptr) return fail(model::ReasonCode::InstanceUnknown, "the instance is not registered");
  const net::Endpoint* address = find_dial(*instance, options_.port);
  if (address == nullptr)
    return fail(model::ReasonCode::PortUnknown, "the port is not defined, or the address does not resolve");
  instance_ = *instance;
  report_.address = address->to_string();
  report_.declared = enum_text(protocol);
  if (send_request)
    expected_ = protocol == model::Protocol::Http ? DetectedProtocol::Http1 : DetectedProtocol::Http2;
  connect();
}

void ApplicationCheck::connect() {
  const bool local = options_.source.empty();
  dial_ = std::make_unique<ProgramDial>(
      worker_, instance_, *find_dial(instance_, options_.port), kNever,
      [this](Result<std::unique_ptr<net::ByteStream>> result) { on_connected(std::move(result)); },
      local ? local_client(*worker_.snapshot(), net::Endpoint(), std::nullopt) : ClientIp{});
}

void ApplicationCheck::on_connected(Result<std::unique_ptr<net::ByteStream>> result) {
  dial_.reset();
  if (!result.ok()) return fail(dial_reason(result.error()), result.error().message);
  stream_ = std::move(*result);
  stream_->set_observer(this);
  report_.address = stream_->remote().to_string();
  const std::string caller =
      options_.source.empty() ? model::node_source(worker_.snapshot()->node_name) : options_.source;
  const Bytes header = caller_header(instance_.proxy_protocol, stream_->local(), stream_->remote(), caller);
  if (!header.empty()) stream_->write(header);
  if (expected_ == DetectedProtocol::NotChecked) return finish();
  stream_->write(expected_ == DetectedProtocol::Http1 ? kHttp1Check : kHttp2Check);
  stream_->resume_reading();
  response_timer_.start_after(kProtocolCheckTimeout);
}

void ApplicationCheck::on_data(ByteView data) {
  response_.append(data.substr(0, kDetectionBytes));
  if (const auto detected = detect_protocol(response_)) on_detected(*detected);
}

void ApplicationCheck::on_end() {
  on_detected(response_.empty() ? DetectedProtocol::NoResponse : DetectedProtocol::Other);
}

void ApplicationCheck::on_detected(DetectedProtocol detected) {
  response_timer_.stop();
  stream_.reset();
  response_.clear();
  const bool unclear = detected == DetectedProtocol::Other || detected == DetectedProtocol::NoResponse;
  if (unclear && !first_attempt_) {
    first_attempt_ = detected;
    expected_ = expected_ == DetectedProtocol::Http1 ? DetectedProtocol::Http2 : DetectedProtocol::Http1;
    return connect();
  }
  report_.detected = static_cast<std::uint32_t>(unclear ? first_attempt_.value_or(detected) : detected);
  finish();
}

void ApplicationCheck::fail(model::ReasonCode reason, std::string text) {
  report_.reason = static_cast<std::uint32_t>(reason);
  report_.text = std::move(text);
  finish();
}

void ApplicationCheck::finish() {
  stream_.reset();
  PrefaceStatus status;
  status.probe = std::move(report_);
  std::exchange(on_done_, {})(std::move(status));
}

}  // namespace mesh::proxy
