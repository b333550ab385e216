#include "agent/proxy/probe/refusal_tracker.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "agent/proxy/balancing/frontends.h"
#include "agent/proxy/transport/host_dial.h"
#include "agent/proxy/worker_context.h"
#include "base/telemetry/log.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

// The instance that a captured connection to this address reaches. Null if there is none.
const DirectAddress* find_pinned_address(const ProxySnapshot& snapshot, const PinnedDial& dial) {
  const ServiceEndpoints* service = borrow_endpoints(snapshot, dial.service);
  if (service == nullptr) return nullptr;
  const DirectAddress* best = nullptr;
  for (const DirectAddress& direct : service->direct)
    if (direct.registered == dial.address && (best == nullptr || direct.preference > best->preference))
      best = &direct;
  return best;
}

}  // namespace

class RefusalTracker::Watch final : net::StreamObserver {
 public:
  Watch(RefusalTracker& tracker, PinnedDial pinned, DirectAddress target, bool refusing)
      : tracker_(tracker),
        worker_(tracker.worker_),
        pinned_(std::move(pinned)),
        target_(std::move(target)),
        refusing_(refusing),
        timer_(worker_.loop(), [this] { stream_ == nullptr ? attempt() : on_lost(); }) {
    timer_.start_after({});
  }

  [[nodiscard]] const PinnedDial& pinned() const { return pinned_; }
  [[nodiscard]] bool is_refusing() const { return refusing_; }
  [[nodiscard]] bool is_polled() const { return polled_; }

  void confirm(ReasonCode reason) {
    if (std::exchange(refusing_, true)) return;
    LOG_INFO("refusing captured connections until the instance is back",
             {"address", pinned_.address.to_string()}, {"destination", pinned_.service},
             {"reason", enum_text(reason)});
    tracker_.publish_timer_.start_after({});
    tracker_.observer_.on_refusing(target_.instance, target_.port);
  }

  // Ends the watch if its address now leads elsewhere.
  void recheck() {
    const DirectAddress* now = find_pinned_address(*worker_.snapshot(), pinned_);
    if (now == nullptr || now->instance != target_.instance || now->port != target_.port) end();
  }

 private:
  void attempt() {
    const ProxySnapshot& snapshot = *worker_.snapshot();
    const MeshEndpoint* endpoint = find_pinned(snapshot, pinned_.service, target_.port, target_.instance);
    if (endpoint == nullptr) return end();
    instance_id_ = endpoint->instance_id;
    if (endpoint->local) {
      local_ = std::make_unique<PortWatch>(
          worker_, tracker_.polls_,
          ApplicationCheck::Options{pinned_.caller, pinned_.service, instance_id_, target_.port},
          [this](const PrefaceStatus& status) { on_status(status); });
      return;
    }
    host_ = target_for(snapshot, CallerName::parse(pinned_.caller), ServiceName::parse(pinned_.service),
                       endpoint->mesh, endpoint->node_id.text());
    if (host_.identity == nullptr || host_.trust == nullptr) return end();
    host_.alpn = kMeshTcpAlpn;
    host_.deadline = worker_.loop().now() + kProbeTimeout;
    host_.attempt_time = kProbeStepTimeout;
    host_.party = "port watches";  // they must not wait behind the handshakes of the failing calls
    dial_ = std::make_unique<HostDial>(
        worker_.loop(), worker_.pool(), host_,
        [this](std::variant<SecuredHost, DialFailure> outcome) { on_dialed(std::move(outcome)); });
  }

  void on_dialed(std::variant<SecuredHost, DialFailure> outcome) {
    worker_.loop().destroy_later(std::move(dial_));
    if (const auto* failure = std::get_if<DialFailure>(&outcome)) {
      if (!counts_as_refusal(*failure)) return end();
      confirm(failure->reason);
      return retry_later();
    }
    auto& host = std::get<SecuredHost>(outcome);
    if (check_peer(*worker_.snapshot(), host.peer, {})) return end();
    Preface preface;
    preface.probe_instance = instance_id_;
    preface.port = target_.port;
    preface.watch = true;
    reader_ = {};
    has_status_ = false;
    stream_ = std::move(host.stream);
    stream_->set_observer(this);
    stream_->write_owned(encode_preface(preface));
    stream_->resume_reading();
    timer_.start_after(kProbeStepTimeout);
  }

  [[nodiscard]] bool counts_as_refusal(const DialFailure& failure) const {
    // A peer's gateway reports an unreachable host by resetting the handshake.
    if (failure.reason == ReasonCode::HostUnreachable) return !failure.in_handshake || host_.site != nullptr;
    if (failure.reason != ReasonCode::HostTimeout) return false;
    // A direct connection would wait for a silent host, which is better if the caller has no alternative.
    const ServiceEndpoints* service = borrow_endpoints(*worker_.snapshot(), pinned_.service);
    const auto* instances = service == nullptr ? nullptr : service->at_port(target_.port);
    return instances != nullptr && instances->size() > 1;
  }

  void on_data(ByteView data) override {
    while (stream_ != nullptr && !data.empty()) {
      const auto complete = reader_.feed(data);
      if (!complete.ok()) return end();
      if (!*complete) return;
      const auto status = std::exchange(reader_, {}).status();
      if (!status.ok()) return end();
      has_status_ = true;
      timer_.start_after(kProbeStepTimeout);
      on_status(*status);
    }
  }
  void on_end() override { on_lost(); }
  void on_failed(const Error& /*error*/) override { on_lost(); }
  // An agent that accepts watches but never responds must not keep the address refused.
  void on_lost() { has_status_ ? retry_later() : end(); }

  // An older agent treats the watch as a probe, and sends one status.
  void on_status(const PrefaceStatus& status) {
    const bool refused =
        status.probe && model::reason_code_of(status.probe->reason) == ReasonCode::ConnectRefused;
    polled_ = !status.watching;
    if (!refused || (polled_ && tracker_.polled_count() > kPolledRefusalsMax)) return end();
    confirm(ReasonCode::ConnectRefused);
    if (polled_) retry_later();
  }

  void retry_later() {
    stream_.reset();
    timer_.start_after(kRefusalRetryInterval);
  }

  void end() {
    timer_.stop();
    stream_.reset();
    dial_.reset();
    local_.reset();
    tracker_.remove(*this);
  }

  RefusalTracker& tracker_;
  WorkerContext& worker_;
  const PinnedDial pinned_;
  const DirectAddress target_;
  std::string instance_id_;
  bool refusing_;
  bool polled_ = false;
  bool has_status_ = false;  // on stream_
  HostTarget host_{};
  std::unique_ptr<HostDial> dial_;
  std::unique_ptr<net::ByteStream> stream_;
  FrameReader reader_;
  std::unique_ptr<PortWatch> local_;  // replaces the stream for an instance on this host
  net::Timer timer_;                  // for the next attempt, or for the stream's next status
};

RefusalTracker::RefusalTracker(WorkerContext& worker, PortPolls& polls, Observer observer,
                               std::vector<PinnedDial> inherited)
    : worker_(worker),
      polls_(polls),
      observer_(std::move(observer)),
      inherited_(std::move(inherited)),
      publish_timer_(worker.loop(), [this] { publish(); }) {}

RefusalTracker::~RefusalTracker() = default;

void RefusalTracker::on_snapshot() {
  for (auto at = watches_.begin(); at != watches_.end();) (at++)->second->recheck();
  if (inherited_.empty()) return;
  for (const PinnedDial& dial : std::exchange(inherited_, {})) add(dial, /*refusing=*/true);
  publish_timer_.start_after({});
}

void RefusalTracker::suspect(const PinnedDial& dial, ReasonCode reason) {
  add(dial, /*refusing=*/false);
  const auto watch = watches_.find(dial.address);
  if (reason == ReasonCode::ConnectRefused && watch != watches_.end()) watch->second->confirm(reason);
}

void RefusalTracker::add(const PinnedDial& dial, bool refusing) {
  if (watches_.size() >= kRefusingAddressesMax || watches_.contains(dial.address)) return;
  if (const DirectAddress* target = find_pinned_address(*worker_.snapshot(), dial))
    watches_.emplace(dial.address, std::make_unique<Watch>(*this, dial, *target, refusing));
}

void RefusalTracker::remove(const Watch& watch) {
  const PinnedDial& dial = watch.pinned();
  if (watch.is_refusing()) {
    LOG_INFO("accepting captured connections again", {"address", dial.address.to_string()},
             {"destination", dial.service});
    publish_timer_.start_after({});
  }
  worker_.loop().destroy_later(std::move(watches_.extract(dial.address).mapped()));
}

std::size_t RefusalTracker::polled_count() const {
  const auto is_polled = [](const auto& entry) { return entry.second->is_polled(); };
  return static_cast<std::size_t>(std::ranges::count_if(watches_, is_polled));
}

void RefusalTracker::publish() {
  std::vector<PinnedDial> refusing;
  for (const auto& [address, watch] : watches_) {
    if (!watch->is_refusing()) continue;
    refusing.push_back(watch->pinned());
    worker_.loader().report_use(watch->pinned().service);  // refused calls no longer keep it loaded
  }
  if (!refusing.empty()) publish_timer_.start_after(kRefusalRenewInterval);
  observer_.on_list(std::move(refusing));
}

}  // namespace mesh::proxy
