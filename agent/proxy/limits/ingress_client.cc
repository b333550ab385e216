#include "agent/proxy/limits/ingress_client.h"

#include <algorithm>
#include <array>
#include <chrono>

#include "base/telemetry/log.h"
#include "net/rpc/rpc_grpc.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// Rates are per listener and kind. This runs for each request, so it does not format the address.
std::optional<Duration> take_client_token(IngressBudgets& budgets, char kind, const net::Address& listener,
                                          ClientKey client, std::uint32_t per_second, std::uint32_t burst) {
  std::array<char, 20> scope{kind, listener.ip.is_v6() ? '6' : '4', static_cast<char>(listener.port >> 8),
                             static_cast<char>(listener.port)};
  std::ranges::copy(listener.ip.bytes(), scope.begin() + 4);
  const RequestRate rate{static_cast<double>(per_second), burst != 0 ? burst : per_second};
  return budgets.rates.take({scope.data(), scope.size()}, client, rate, budgets.loop.now());
}

}  // namespace

IngressClient::IngressClient(IngressBudgets& budgets, std::string owner, const net::Address& listener,
                             const net::IpAddress& ip)
    : budgets_(budgets), owner_(std::move(owner)), listener_(listener), key_(ClientKey::of(ip)) {}

// Open connections follow changes to their listener, and keep its last limits if it is removed.
const model::ClientLimits& IngressClient::limits() {
  const auto& binds = budgets_.snapshot->binds;
  if (!limits_source_.owner_before(binds) && !binds.owner_before(limits_source_)) return limits_;
  limits_source_ = binds;
  const auto found = std::ranges::find_if(*binds, [this](const ServiceBind& bind) {
    return bind.ingress != nullptr && bind.at.address() == listener_ && bind.owner == owner_;
  });
  if (found != binds->end()) limits_ = found->ingress->client_limits;
  return limits_;
}

std::optional<EndReport> IngressClient::admit(Checks checks) {
  const model::ClientLimits allowed = checks == Checks::All ? limits() : model::ClientLimits{};
  const OutsideHolder client = holder();
  if (allowed.connections_per_second != 0 &&
      take_client_token(budgets_, 'c', listener_, key_, allowed.connections_per_second,
                        allowed.connections_max_burst))
    return reject(ReasonCode::RateLimited, "ConnectionsPerSecond",
                  fmt::format("{} exceeds {} new connections per second at {}", client.address,
                              allowed.connections_per_second, client.listener));
  const Status taken = budgets_.connections.take_outside(
      client, {.at_listener = allowed.max_connections, .anyway = checks == Checks::None});
  if (!taken.ok() && taken.error().code == Code::Denied)
    return reject(ReasonCode::RateLimited, "MaxConnections", taken.error().message);
  if (!taken.ok()) return reject(ReasonCode::Overloaded, "HostConnections", taken.error().message);
  slots_ = 1;
  return std::nullopt;
}

void IngressClient::release() {
  hold_bytes(0);
  if (slots_ != 0) budgets_.connections.leave_outside(holder(), std::exchange(slots_, 0) - 1);
}

void IngressClient::count_accepted(std::string_view stage) const {
  budgets_.metrics.ingress_accepted.with({owner_, listener_.to_string(), stage}).add();
}

std::optional<EndReport> IngressClient::admit_request(std::size_t open_requests, std::size_t header_bytes) {
  if (!std::exchange(had_request_, true)) count_accepted("http");
  if (open_requests > slots_) {
    const Status taken = budgets_.connections.take_stream(key_.to_string());
    if (!taken.ok()) return reject(ReasonCode::Overloaded, "HostConnections", taken.error().message);
    ++slots_;
  }
  // HPACK lets a client create large requests faster than update() would notice them.
  if (header_bytes <= kClientBytesExempt) return std::nullopt;
  if (auto rejection = check_memory()) return rejection;
  hold_bytes(bytes_ + header_bytes);
  return check_memory();
}

std::optional<EndReport> IngressClient::update(std::size_t open_requests, std::size_t held_bytes) {
  if (const std::size_t needed = std::max<std::size_t>(open_requests, 1); slots_ > needed)
    budgets_.connections.leave_streams(key_.to_string(), std::exchange(slots_, needed) - needed);
  hold_bytes(held_bytes > kClientBytesExempt ? held_bytes : 0);
  return check_memory();
}

void IngressClient::hold_bytes(std::size_t bytes) {
  if (bytes == bytes_) return;
  if (address_bytes_ == nullptr) address_bytes_ = budgets_.bytes.find_or_create(key_.to_string());
  *address_bytes_ += bytes - std::exchange(bytes_, bytes);
  if (bytes == 0) address_bytes_.reset();
}

std::optional<EndReport> IngressClient::check_memory() const {
  if (address_bytes_ == nullptr || *address_bytes_ <= budgets_.bytes_max) return std::nullopt;
  return reject(ReasonCode::Overloaded, "HostMemory",
                fmt::format("unfinished requests and unread responses of {} exceed {} bytes on one worker",
                            key_.to_string(), budgets_.bytes_max));
}

std::optional<EndReport> IngressClient::take_request_token(ClientKey client) {
  const auto wait = take_client_token(budgets_, 'r', listener_, client, limits_.requests_per_second,
                                      limits_.requests_max_burst);
  if (!wait) return std::nullopt;
  EndReport report = reject(
      ReasonCode::RateLimited, "RequestsPerSecond",
      fmt::format("{} exceeds {} requests per second", client.to_string(), limits_.requests_per_second));
  LOG_INFO("client request rejected", {"source", owner_}, {"listener", listener_.to_string()},
           {"text", report.text});
  OwnAnswer response{.headers = {}, .grpc_status = net::grpc_status_of(Code::Overloaded)};
  response.headers.add("retry-after", std::to_string(std::chrono::ceil<seconds>(*wait).count()));
  return answered_with(std::move(response), report.reason, std::move(report.text));
}

EndReport IngressClient::reject(ReasonCode reason, std::string_view limit, std::string text) const {
  budgets_.metrics.client_limited.with({owner_, listener_.to_string(), limit}).add();
  return {reason, std::move(text), {}};
}

}  // namespace mesh::proxy
