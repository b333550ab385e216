#include "federation/gateway_dial.h"

#include <algorithm>

#include "model/peering/site_validation.h"
#include "net/crypto/crypto.h"
#include "net/loop/loop.h"
#include "net/socket/reach.h"
#include "net/url.h"

namespace mesh::federation {

// Sends nothing before the challenge, so a wrong address in a peer's list receives no data.
class GatewayDial::Attempt final : net::StreamObserver {
 public:
  Attempt(GatewayDial& dial, std::size_t position)
      : dial_(dial),
        address_(dial.target_.addresses[position]),
        preferred_(position < dial.target_.preferred || dial.target_.preferred == 0) {}

  void start() {
    const auto done = [this](Result<std::unique_ptr<net::Stream>> stream) {
      on_connected(std::move(stream));
    };
    if (const auto literal = net::Address::parse(address_); literal.ok()) {
      connect_.emplace(dial_.loop_, *literal, net::ConnectOptions{.deadline = dial_.deadline_}, done);
      return;
    }
    const auto url = net::HttpUrl::parse("http://" + address_);
    if (!url.ok()) return fail("is not a valid HOST:PORT");
    reach_.emplace(dial_.loop_, net::HostPort{url->host, url->port}, dial_.deadline_, done,
                   dial_.target_.lookup_group);
  }

 private:
  void on_connected(Result<std::unique_ptr<net::Stream>> connected) {
    if (!connected.ok()) return on_failed(connected.error());
    stream_ = std::move(*connected);
    stream_->set_observer(this);
    stream_->resume_reading();
  }

  void on_data(ByteView data) override {
    if (challenge_.size() == kTunnelChallengeBytes) {
      const auto status = static_cast<TunnelStatus>(data.front());
      if (preferred_) dial_.status_ = status;
      if (data.size() == 1) return on_status(status);
      if (status == TunnelStatus::NoLink)
        return fail(
            fmt::format("{} ({})", tunnel_status_text(status), model::printable_peer_text(data.substr(1))));
    }
    challenge_.append(data);
    if (challenge_.size() < kTunnelChallengeBytes) return;
    if (challenge_.size() > kTunnelChallengeBytes || !challenge_.starts_with(kTunnelMagic))
      return fail("does not speak the gateway protocol; check the address and port");
    TunnelHeader header = dial_.target_.header;
    if (!dial_.target_.key.empty()) header.mac = tunnel_mac(header, challenge_, dial_.target_.key);
    stream_->write_owned(encode_tunnel_header(header));
  }

  void on_status(TunnelStatus status) {
    const bool bad_token =
        status == TunnelStatus::Denied && dial_.target_.header.kind == HeaderKind::Establish;
    if (status != TunnelStatus::Ok)
      return fail(tunnel_status_text(status), bad_token ? Code::Unauthenticated : Code::Unavailable);
    stream_->pause_reading();
    stream_->set_observer(nullptr);
    dial_.finish(std::move(stream_));
  }

  void on_end() override { fail("closed the connection"); }
  void on_failed(const Error& why) override {
    fail("is unreachable: " + why.message, why.code == Code::Timeout ? Code::Timeout : Code::Unavailable);
  }

  void fail(std::string_view what, Code code = Code::Unavailable) {
    stream_.reset();
    dial_.on_attempt_failed(error(code, "mesh gateway {} {}", address_, what), preferred_);
  }

  GatewayDial& dial_;
  const std::string& address_;
  bool preferred_;
  std::optional<net::Reach> reach_;
  std::optional<net::StreamConnect> connect_;
  std::unique_ptr<net::Stream> stream_;
  Bytes challenge_;
};

GatewayDial::GatewayDial(net::Loop& loop, Target target, MonoTime deadline, OnDone on_done)
    : loop_(loop),
      target_(std::move(target)),
      deadline_(deadline),
      on_done_(std::move(on_done)),
      timer_(loop, [this] { advance(); }) {
  const std::span preferred = std::span(target_.addresses).first(target_.preferred);
  if (preferred.size() > 1) {
    const auto random = static_cast<std::uint8_t>(net::random_bytes(1).front());
    std::rotate(preferred.begin(), preferred.begin() + random % std::ssize(preferred), preferred.end());
  }
  if (target_.addresses.empty())
    timer_.start_after({});
  else
    start_attempt();
}

GatewayDial::~GatewayDial() = default;

void GatewayDial::advance() {
  if (target_.addresses.empty()) return finish(error(Code::Unavailable, "no mesh gateway is running"));
  if (failures_ == target_.addresses.size() || loop_.now() >= deadline_)
    return finish(
        error_.value_or(error(Code::Timeout, "mesh gateway {} did not respond", target_.addresses.front())));
  if (attempts_.size() == target_.addresses.size()) return timer_.start_at(deadline_);
  start_attempt();
}

void GatewayDial::start_attempt() {
  timer_.start_at(std::min(deadline_, loop_.now() + kGatewayDialStagger));
  attempts_.push_back(std::make_unique<Attempt>(*this, attempts_.size()));
  attempts_.back()->start();
}

// A standby gateway is expected to fail, so its error would hide the cause.
void GatewayDial::on_attempt_failed(Error why, bool preferred) {
  if (preferred && (!error_ || why.code == Code::Unauthenticated)) error_ = std::move(why);
  ++failures_;
  timer_.start_after({});
}

void GatewayDial::finish(Result<std::unique_ptr<net::Stream>> result) {
  timer_.stop();
  attempts_.clear();
  std::exchange(on_done_, nullptr)(std::move(result));
}

}  // namespace mesh::federation
