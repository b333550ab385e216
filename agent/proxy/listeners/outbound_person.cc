// The part of Connection and OutboundConnection that is specific to a person's connection from a workstation.
// The protocol is in docs/internals/formats/people.md.
#include <algorithm>

#include "agent/proxy/http/http_calls.h"
#include "agent/proxy/listeners/connection_table.h"
#include "agent/proxy/listeners/forwarded_client.h"
#include "agent/proxy/listeners/outbound.h"
#include "base/telemetry/log.h"
#include "model/identity/forward_protocol.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

std::optional<EndReport> check_person_token(const ProxySnapshot& snapshot, const std::string& token) {
  if (!snapshot.people->is_forwarder(snapshot.node_id.text()))
    return EndReport{ReasonCode::NoLongerAllowed, "this host may not forward connections", {}};
  if (!snapshot.people->has_token(token))
    return EndReport{ReasonCode::NoLongerAllowed, "the person's token has expired or was deleted", {}};
  return std::nullopt;
}

}  // namespace

bool Connection::take_person_slot(std::uint32_t max) {
  auto counter = worker_.breaker({source_.text(), {}});
  if (!counter->take(BreakerKind::Connections, max)) return false;
  person_->slot = BreakerPlace(std::move(counter), BreakerKind::Connections);
  return true;
}

void Connection::recheck_person() {
  if (finished_ || !person_ || person_->token.empty()) return;
  if (auto ended = check_person_token(*worker_.snapshot(), person_->token)) return cut(std::move(*ended));
  // The destination's agent does the same, unless it is cut off from the servers.
  for (const std::string& service : {destination_.text(), party_.service})
    if (!service.empty() && !worker_.snapshot()->rules->allows_any(source_.text(), service))
      return cut({ReasonCode::NoLongerAllowed, "policy changed",
                  authorize(*worker_.snapshot(), source_.text(), service).rule});
  // Only a new connection obtains a certificate, and further requests may need one.
  if (has_identity(*worker_.snapshot(), source_)) return;
  if (http_ && !http_->is_ending()) http_->shut_down(kNever);
  if (resting_) end_rest();
}

OutboundConnection::OutboundConnection(ConnectionTable& table, std::unique_ptr<net::ByteStream> client,
                                       const ForwardedClient& request)
    : OutboundConnection(table, std::unique_ptr<net::Stream>(), nullptr) {
  client_ = std::move(client);
  port_ = request.port;
  declared_protocol_ = request.protocol;
  source_ = request.person;
  destination_ = ServiceName::local(request.service);
  person_ = std::make_unique<Person>(Person{request.token});
}

// The snapshot can be older than the catalog by which the request was checked.
void OutboundConnection::start_for_person() {
  client_->set_observer(this);
  if (table_.is_ending())
    return refuse({ReasonCode::Draining, "the forwarding host's agent is stopping or restarting", {}});
  if (!take_person_slot(kPersonConnectionsMax))
    return refuse({ReasonCode::Overloaded,
                   fmt::format("{} has reached the limit of {} connections through this host; close some",
                               source_, kPersonConnectionsMax),
                   {}});
  auto is_ready = [this, token = person_->token](const ProxySnapshot& latest) {
    return !check_person_token(latest, token) && has_identity(latest, source_);
  };
  if (is_ready(*snapshot_)) return call_as_person();
  // Without its token, recheck_person() leaves the connection alone during the wait.
  auto resume = [this, token = std::exchange(person_->token, {})](const auto&) {
    person_->token = token;
    call_as_person();
  };
  loading_ = std::make_unique<ServiceWait>(worker_.loop(), worker_.loader(), destination_.text(),
                                           std::move(is_ready), kCertificateWaitMax, std::move(resume));
}

void OutboundConnection::call_as_person() {
  loading_.reset();
  snapshot_ = worker_.snapshot();
  if (auto ended = check_person_token(*snapshot_, person_->token)) return refuse(std::move(*ended));
  call({});
}

void OutboundConnection::report_connected() {
  client_->write(model::kForwardConnected);
  LOG_EVENT("forwarding a person's connection", {"person", source_.text()}, {"service", destination_.text()},
            {"port", port_}, {"client", client_->remote().to_string()}, {"token", person_->token});
}

// Closes in order, because a reset could overtake the line.
void OutboundConnection::report_refusal(const EndReport& report) {
  // A resolver may have led to another service than the one that the request was checked for.
  const bool denied =
      report.reason == ReasonCode::DeniedByDefault || report.reason == ReasonCode::DeniedByIntention;
  std::string line =
      fmt::format("{} {}", enum_text(report.reason),
                  denied ? model::denial_for_person(source_.text(), destination_.text()) : report.text);
  std::ranges::replace_if(line, [](unsigned char c) { return c < ' '; }, ' ');
  line.resize(std::min(line.size(), model::kForwardLineBytesMax - 1));
  client_->write(line + '\n');
  client_->shutdown_write();
  client_.reset();
}

}  // namespace mesh::proxy
