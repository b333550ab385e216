#include "cli/forward/forwarded_port.h"

#include <algorithm>
#include <cstdio>

#include "cli/output.h"
#include "model/identity/forward_protocol.h"
#include "net/loop/loop.h"
#include "net/socket/segment_size.h"
#include "net/tls/tls_stream.h"

namespace mesh::cli {
namespace {

// The destination may learn of a denial before the forwarding host does. This also limits the rate of checks.
constexpr Duration kExplainCutAfter = milliseconds(500);
constexpr Duration kExplainCutTimeout = seconds(3);
constexpr Duration kForwardReportPeriod = seconds(10);  // each message is printed once in it
constexpr std::size_t kForwardReportsMax = 10;          // per period
constexpr Duration kForwardDrainStep = seconds(1);
constexpr Duration kForwardDrainMax = minutes(2);

}  // namespace

ForwardedPort::ForwardedPort(Client& client, ForwardTarget target)
    : client_(client),
      target_(std::move(target)),
      sweep_(client.loop(), [this] { sweep(); }),
      explain_(client.loop(), [this] { explain_cut(); }) {}

Status ForwardedPort::load_token() {
  MESH_TRY(token, target_.read_token());
  token_ = token;
  client_.set_token(std::move(token));
  return {};
}

Error ForwardedPort::with_remedy(const Error& failure) const {
  if (failure.cause == ErrorCause::UnknownToken || failure.cause == ErrorCause::TokenGone)
    return failure.reworded("{}; {}", failure.message, target_.token_remedy);
  if (failure.code != Code::NotFound || failure.cause != ErrorCause::None) return failure;
  return error(
      Code::Unsupported,
      "{} is not a forwarding address; use the port that is ports.forward of a host in 'meshctl people list'",
      client_.agent());
}

Result<JsonValue> ForwardedPort::check() {
  MESH_TRY_STATUS(load_token());
  auto access = client_.get_json(target_.path);
  return access.ok() ? std::move(access) : with_remedy(access.error());
}

Result<net::Address> ForwardedPort::listen(std::uint16_t port) {
  MESH_TRY(listener, net::StreamListener::listen(
                         client_.loop(), net::Endpoint(net::IpAddress::loopback(), port), {},
                         [this](std::unique_ptr<net::Stream> stream) { accept(std::move(stream)); }));
  net::use_ethernet_segments(listener->descriptor());
  MESH_TRY(own_user, OwnUser::open(listener->local().address()));
  own_user_ = std::move(own_user);
  listener_ = std::move(listener);
  return listener_->local().address();
}

void ForwardedPort::accept(std::unique_ptr<net::Stream> stream) {
  Status admitted = own_user_->admit(*stream);
  const bool is_other_user = !admitted.ok() && admitted.error().code == Code::Denied;
  if (admitted.ok() && connections_.size() >= kForwardedConnectionsMax)
    admitted = error(Code::Overloaded, "rejected a connection, because {} are already open",
                     kForwardedConnectionsMax);
  if (admitted.ok()) admitted = load_token();
  if (!admitted.ok()) {
    lost_data_ |= !is_other_user && has_hung_up(*stream) && has_unread_data(*stream);
    stream->reset();
    return report(admitted.error().message);
  }
  Connection& connection = connections_.emplace_back();
  connection.relay.emplace(
      std::move(stream), [this, &connection] { dial(connection); },
      [this, &connection](ForwardRelay::End end, const std::string& reason) {
        on_end(connection, end, reason);
      });
  dial(connection);
}

void ForwardedPort::dial(Connection& connection) {
  ForwardRelay& relay = *connection.relay;
  connection.token = token_;
  connection.upgrade = client_.begin_upgrade(
      target_.path, model::kForwardUpgrade,
      [this, &relay](net::HttpConnection host) {
        static_cast<net::TlsStream&>(*host.stream).require_close_notify();
        if (!relay.is_over()) relay.start(std::move(host), client_.timeout());
      },
      [this, &relay](const Result<net::HttpResponse>& response) {
        if (response.ok()) return;
        const std::string reason = with_remedy(response.error()).message;
        response.error().code == Code::Unavailable ? relay.retry(reason) : relay.reject(reason);
      });
}

void ForwardedPort::on_end(const Connection& connection, ForwardRelay::End end, const std::string& reason) {
  sweep_.start_after({});
  if (end == ForwardRelay::End::Rejected)
    report(fmt::format("cannot connect to {}: {}", target_.name, reason));
  if (end != ForwardRelay::End::Cut || cut_reason_) return;
  cut_reason_ = reason;
  cut_token_ = connection.token;
  explain_.start_after(kExplainCutAfter);
}

void ForwardedPort::sweep() {
  connections_.remove_if([this](const Connection& one) {
    if (!one.relay->is_over()) return false;
    lost_data_ |= one.relay->has_unsent() && (draining_ || one.relay->failed_unnoticed());
    return true;
  });
}

// A reset carries no reason, so the forwarding host is asked whether access has ended.
void ForwardedPort::explain_cut() {
  const auto conclude = [this](const std::string& why) {
    report(fmt::format("a connection to {} was terminated: {}", target_.name, why));
    cut_reason_.reset();
  };
  if (const Status loaded = load_token(); !loaded.ok()) return conclude(loaded.error().message);
  if (token_ != cut_token_) *cut_reason_ += "; a new login or token file has replaced its token";
  explanation_ = client_.begin(net::HttpMethod::Get, target_.path, kExplainCutTimeout,
                               [this, conclude](const Result<net::HttpResponse>& response) {
                                 conclude(response.ok() ? *cut_reason_ + "; a new connection is allowed"
                                                        : with_remedy(response.error()).message);
                               });
}

void ForwardedPort::report(const std::string& text) {
  if (const MonoTime now = client_.loop().now(); now >= reported_since_ + kForwardReportPeriod) {
    reported_.clear();
    reported_since_ = now;
  }
  if (reported_.size() < kForwardReportsMax && reported_.insert(text).second)
    std::fputs(fmt::format("meshctl: {}\n", printable(text)).c_str(), stderr);
}

bool ForwardedPort::drain(const bool& interrupted) {
  net::Loop& loop = client_.loop();
  const auto has_unsent = [this] {
    return std::ranges::any_of(connections_, [](const Connection& one) { return one.relay->has_unsent(); });
  };
  draining_ = true;  // the listener continues, because the command's last connections may still be queued
  const MonoTime deadline = loop.now() + kForwardDrainMax;
  while (!loop.run_until([&] { return interrupted || (connections_.empty() && !cut_reason_); },
                         kForwardDrainStep))
    if ((!has_unsent() && !cut_reason_) || loop.now() >= deadline) break;
  return !lost_data_ && !has_unsent();
}

}  // namespace mesh::cli
