#include "agent/proxy/transport/program_dial.h"

#include <algorithm>

#include "agent/proxy/transport/listener_guard.h"
#include "agent/proxy/transport/transport_context.h"
#include "net/host/own_address.h"
#include "net/loop/loop.h"

namespace mesh::proxy {

Duration usual_dial_time(const ProxyLimits& limits, const LocalInstance& instance, const net::Endpoint& where) {
  if (instance.limits.connect_timeout != Duration{}) return instance.limits.connect_timeout;
  return (where.is_unix() || where.address().ip.is_loopback()) && !instance.tls ? limits.dial_time : limits.outside_dial_time;
}

ProgramDial::ProgramDial(TransportContext& worker, const LocalInstance& instance, const net::Endpoint& where, MonoTime deadline, OnDone on_done,
                         const ClientIp& client)
    : worker_(worker), on_done_(std::move(on_done)), setting_(instance.client_ip), client_(client), yields_to_(instance.yields_to), tls_(instance.tls) {
  if (tls_) tls_instance_ = instance.id;
  remote_ = instance.remote;
  const bool usual = deadline == kNever || instance.limits.connect_timeout != Duration{};
  deadline_ = usual ? worker.loop().now() + usual_dial_time(worker.limits(), instance, where) : deadline;
  if (where.is_unix()) {
    dial_socket(instance.id, where);
    return;
  }
  // The address that is dialed may be an alias, and another host's container can have this one's own.
  const auto has_its_address = [&](const ServiceBind& bind) { return bind.container_ip == client.ip && bind.owner == instance.service; };
  if (setting_ && setting_->in_namespace && client.origin == ClientIp::Origin::Remote && std::ranges::any_of(*worker.snapshot()->containers, has_its_address))
    client_ = {};
  for (auto ip = instance.more_addresses.rbegin(); ip != instance.more_addresses.rend(); ++ip) left_.emplace_back(*ip, where.address().port);
  left_.push_back(where);
  if (setting_ && setting_->at_any_address && client.ip.is_v6() && where.address().ip.is_loopback() && has_ipv6_twin(where.address().port))
    left_.emplace_back(net::ipv6_loopback(), where.address().port);
  if (left_.size() > 1) next_.emplace(worker.loop(), [this] { try_next(); });
  if (where.address().ip == net::IpAddress::loopback() && worker.snapshot()->processes->accepts_ipv6_loopback(instance.id, where.address().port))
    ipv6_port_ = where.address().port;
  try_next();
}

void ProgramDial::dial_socket(const std::string& instance, const net::Endpoint& where) {
  ++under_way_;
  auto on_connected = [this, instance](Result<std::unique_ptr<net::Stream>> result) {
    // A lack of permission is no failure of TLS, which is what Denied means to dial_reason().
    if (!result.ok() && result.error().code == Code::Denied) return connected(Error(Code::Unavailable, result.error().message));
    if (!result.ok()) return connected(std::move(result));
    const net::Endpoint& peer = (*result)->remote();
    const Status allowed = peer.is_unix() ? worker_.socket_guard().check(worker_.snapshot().get(), instance, peer.unix_path())
                                          : Status(error(Code::Unavailable, "the socket has no peer"));
    allowed.ok() ? connected(std::move(result)) : connected(allowed.error());
  };
  attempts_.push_back(std::make_unique<net::StreamConnect>(worker_.loop(), where, net::ConnectOptions{.deadline = deadline_}, std::move(on_connected)));
}

Status ProgramDial::check_owner(const net::Address& to) const {
  return yields_to_.empty() ? Status() : check_listener_owner(yields_to_, *worker_.snapshot()->processes, to);
}

void ProgramDial::try_next() {
  const net::Endpoint to = std::move(left_.back());
  left_.pop_back();
  ++under_way_;
  if (const Status allowed = check_owner(to.address()); !allowed.ok()) {
    refusals_.push_back(std::make_unique<net::Timer>(worker_.loop(), [this, why = allowed.error()] { connected(why); }));
    return refusals_.back()->start_after({});
  }
  net::ConnectOptions options{.deadline = deadline_, .ethernet_segments = !remote_};
  if (client_.origin == ClientIp::Origin::Person) options.shown = shown_for_person(*worker_.snapshot(), to.address().ip);
  else if (setting_) options.shown = shown_addresses(*setting_, to.address().ip, client_);
  auto on_connected = [this, at = to.address()](Result<std::unique_ptr<net::Stream>> result) {
    if (!result.ok() && result.error().code == Code::Precondition && client_.origin == ClientIp::Origin::Person)
      result = error(Code::Unavailable, "the host {0} is not set up for people: {1}; an operator can run 'meshctl doctor' on {0}",
                     worker_.snapshot()->node_name, result.error().message);
    if (const Status allowed = result.ok() ? check_owner(at) : Status(); !allowed.ok()) result = allowed.error();
    connected(std::move(result));
  };
  attempts_.push_back(std::make_unique<net::StreamConnect>(worker_.loop(), to, options, std::move(on_connected)));
  if (!left_.empty()) next_->start_after(kNextAddressAfter);
  else if (next_) next_->stop();  // still running if the previous attempt failed early
}

void ProgramDial::connected(Result<std::unique_ptr<net::Stream>> result) {
  --under_way_;
  if (!result.ok() && !left_.empty()) return try_next();
  if (!result.ok() && under_way_ != 0) return;
  if (next_) next_->stop();
  attempts_.clear();
  refusals_.clear();
  if (!result.ok() && ipv6_port_ && result.error().code == Code::Unavailable) {
    ipv4_failure_ = std::move(result).error();
    left_.emplace_back(net::ipv6_loopback(), *std::exchange(ipv6_port_, std::nullopt));
    return try_next();
  }
  if (!result.ok() && ipv4_failure_ && result.error().code != Code::Timeout) return finish(std::move(*ipv4_failure_));
  if (!result.ok()) return finish(std::move(result).error());
  if (!tls_) return finish(std::unique_ptr<net::ByteStream>(std::move(*result)));
  if (tls_->roots == nullptr)
    return finish(error(Code::Unauthenticated, "cannot read the CA certificates for {}; see the agent's log", tls_->name));
  net::TlsClientOptions options;
  options.identity = tls_->identity;
  options.trust = tls_->roots;
  options.server_name = tls_->name;
  options.deadline = deadline_;
  handshake_ = std::make_unique<net::TlsHandshake>(worker_.outside_pool(), std::move(*result), std::move(options),
                                                   [this](Result<std::unique_ptr<net::TlsStream>> secured) {
                                                     if (!secured.ok()) return finish(std::move(secured).error());
                                                     finish(std::unique_ptr<net::ByteStream>(std::move(*secured)));
                                                   });
}

void ProgramDial::record_handshake(const Error* why) const {
  TlsFailures* failures = worker_.tls_failures();
  if (failures == nullptr) return;
  if (why == nullptr) return failures->succeeded(tls_instance_);
  const model::ReasonCode reason = dial_reason(*why);
  if (reason == model::ReasonCode::PeerUntrusted || reason == model::ReasonCode::HandshakeFailed)
    failures->failed({tls_instance_, *tls_, why->message, worker_.loop().now()});
}

void ProgramDial::finish(Result<std::unique_ptr<net::ByteStream>> result) {
  if (tls_) record_handshake(result.ok() ? nullptr : &result.error());
  OnDone done = std::move(on_done_);
  done(std::move(result));
}

model::ReasonCode dial_reason(const Error& error) {
  switch (error.code) {
    case Code::Timeout: return model::ReasonCode::ConnectTimeout;
    case Code::Unauthenticated:
    case Code::Denied: return model::ReasonCode::PeerUntrusted;
    case Code::Overloaded: return model::ReasonCode::Overloaded;
    case Code::NotFound:
    case Code::Corrupt:
    case Code::Unsupported: return model::ReasonCode::HandshakeFailed;
    default: return model::ReasonCode::ConnectRefused;
  }
}

}  // namespace mesh::proxy
