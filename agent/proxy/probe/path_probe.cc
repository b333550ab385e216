#include "agent/proxy/probe/path_probe.h"

#include <algorithm>
#include <utility>

#include "agent/proxy/probe/application_check.h"
#include "agent/proxy/transport/host_dial.h"
#include "agent/proxy/worker_context.h"
#include "federation/tunnel_dial.h"
#include "net/tls/tls_stream.h"

namespace mesh::proxy {

using model::ReasonCode;

namespace {

TunnelFault tunnel_fault(std::optional<federation::TunnelStatus> diagnosis, ReasonCode failure) {
  using federation::TunnelStatus;
  if (diagnosis == TunnelStatus::Ok) return TunnelFault::None;
  if (diagnosis == TunnelStatus::NoLink) return TunnelFault::NoLink;
  if (diagnosis == TunnelStatus::NodeUnreachable) return TunnelFault::HostUnreachable;
  if (diagnosis == TunnelStatus::NodeDenied) return TunnelFault::Denied;
  if (diagnosis == TunnelStatus::PeerOverloaded) return TunnelFault::Overloaded;
  return failure == ReasonCode::HostUnreachable ? TunnelFault::Unexplained : TunnelFault::None;
}

}  // namespace

// One probe. It fills in `result`, which outlives it, and then calls on_done.
class PathProbe final : net::StreamObserver {
 public:
  PathProbe(WorkerContext& worker, ProbeResult& result, UniqueFunction<void()> on_done)
      : worker_(worker),
        result_(result),
        on_done_(std::move(on_done)),
        deadline_(worker.loop().now() + kProbeTimeout),
        timeout_(worker.loop(), [this] { on_timeout(); }) {}

  void start() {
    const ProbeTarget& target = result_.target;
    timeout_.start_at(deadline_);
    if (target.endpoint.local) {
      result_.step = ProbeStep::Request;
      check_ = std::make_unique<ApplicationCheck>(
          worker_,
          ApplicationCheck::Options{target.source, target.service, target.endpoint.instance_id, target.port},
          [this](PrefaceStatus status) { on_status(std::move(status)); });
      return;
    }
    host_ =
        target_for(*worker_.snapshot(), CallerName::parse(target.source), ServiceName::parse(target.service),
                   target.endpoint.mesh, target.endpoint.node_id.text());
    if (host_.identity == nullptr || host_.trust == nullptr)
      return finish(ReasonCode::NoIdentity, fmt::format("{} has no certificate", target.source));
    host_.alpn = kMeshTcpAlpn;
    host_.deadline = deadline_;
    host_.attempt_time = kProbeStepTimeout;
    if (host_.site != nullptr && host_.site->route != nullptr) {
      const federation::TunnelRoute& route = *host_.site->route;
      result_.tunnel = TunnelReport{route.gateways};
      if (route.linked != 0) result_.tunnel->gateways.resize(std::min(route.linked, route.gateways.size()));
      host_.attempt_time = kProbeTunnelTimeout;
    }
    host_.party = Party{target.source, target.service}.name();
    dial_ = std::make_unique<HostDial>(
        worker_.loop(), worker_.pool(), host_,
        [this](std::variant<SecuredHost, DialFailure> outcome) { on_dialed(std::move(outcome)); });
  }

 private:
  void on_dialed(std::variant<SecuredHost, DialFailure> outcome) {
    const HostDial& dial = *dial_;
    worker_.loop().destroy_later(std::move(dial_));
    if (auto* failure = std::get_if<DialFailure>(&outcome)) return on_dial_failed(dial, std::move(*failure));
    auto& host = std::get<SecuredHost>(outcome);
    result_.step = ProbeStep::Handshake;
    if (auto rejection = check_peer(*worker_.snapshot(), host.peer, {}))
      return finish(rejection->reason, std::move(rejection->text));
    result_.step = ProbeStep::Request;
    Preface preface;
    preface.probe_instance = result_.target.endpoint.instance_id;
    preface.port = result_.target.port;
    stream_ = std::move(host.stream);
    stream_->set_observer(this);
    stream_->write_owned(encode_preface(preface));
    stream_->resume_reading();
  }

  void on_dial_failed(const HostDial& dial, DialFailure failure) {
    if (failure.in_handshake) result_.step = ProbeStep::Handshake;
    result_.reason = failure.reason;
    result_.text = std::move(failure.text);
    const bool no_response =
        failure.reason == ReasonCode::HostUnreachable || failure.reason == ReasonCode::HostTimeout;
    if (result_.tunnel && no_response) {
      if (const auto gateway = net::Address::parse(dial.dialed_address()); gateway.ok())
        return diagnose_tunnel(*gateway);
      if (!dial.gateway_responded() && !result_.tunnel->gateways.empty())
        result_.tunnel->fault = TunnelFault::GatewayUnreachable;
    }
    finish(result_.reason, result_.text);
  }

  // A host sees every rejection by the peer's gateway as a reset. Only its own gateway knows the cause.
  void diagnose_tunnel(const net::Address& gateway) {
    federation::TunnelRoute route = *host_.site->route;
    route.gateways = {gateway};
    diagnosis_ = std::make_unique<federation::TunnelDial>(
        worker_.loop(), route, federation::TunnelKind::Diagnose, host_.node_id, deadline_,
        [this](const Result<std::unique_ptr<net::Stream>>&) { on_diagnosed(); });
  }

  void on_diagnosed() {
    result_.tunnel->fault = tunnel_fault(diagnosis_->status(), result_.reason);
    finish(result_.reason, result_.text);
  }

  void on_timeout() {
    if (diagnosis_ != nullptr) return on_diagnosed();
    finish(ReasonCode::HostTimeout, "timed out");
  }

  void on_data(ByteView data) override {
    if (result_.step == ProbeStep::Request) return read_status(data);
    if (result_.step == ProbeStep::Upload) return send(ProbeStep::Download, 1);
    received_ += data.size();
    if (received_ >= kProbePayloadBytes) succeed();
  }

  void read_status(ByteView data) {
    const auto complete = reader_.feed(data);
    if (!complete.ok()) return finish(ReasonCode::ProtocolError, complete.error().message);
    if (!*complete) return;
    auto status = reader_.status();
    if (!status.ok()) return finish(ReasonCode::ProtocolError, status.error().message);
    on_status(std::move(*status));
  }

  // The payload is sent only to an agent that has confirmed the probe, so it cannot reach an application.
  void on_status(PrefaceStatus status) {
    if (!status.probe) {
      const ReasonCode reason = model::reason_code_of(status.reason);
      result_.unsupported = !status.probe_aware && stream_ != nullptr && reason != ReasonCode::Overloaded;
      return finish(reason, std::move(status.text));
    }
    result_.application = std::move(status.probe);
    if (stream_ == nullptr) return succeed();
    send(ProbeStep::Upload, kProbePayloadBytes);
  }

  void send(ProbeStep step, std::size_t bytes) {
    result_.step = step;
    timeout_.start_at(std::min(deadline_, worker_.loop().now() + kProbeStepTimeout));
    stream_->write_owned(Bytes(bytes, '\0'));
  }

  void on_end() override { finish(ReasonCode::ResetByDestination, "the agent closed the connection"); }
  void on_failed(const Error& error) override { finish(ReasonCode::ResetByDestination, error.message); }

  void succeed() {
    result_.step = ProbeStep::Done;
    finish(ReasonCode::Connected, {});
  }

  void finish(ReasonCode reason, std::string text) {
    result_.reason = reason;
    result_.text = std::move(text);
    timeout_.stop();
    if (stream_ != nullptr && reason == ReasonCode::HostTimeout) stream_->reset();  // drop unsent payload
    stream_.reset();
    dial_.reset();
    diagnosis_.reset();
    check_.reset();
    std::exchange(on_done_, {})();
  }

  WorkerContext& worker_;
  ProbeResult& result_;
  UniqueFunction<void()> on_done_;
  MonoTime deadline_;
  net::Timer timeout_;
  HostTarget host_{};
  std::unique_ptr<HostDial> dial_;
  std::unique_ptr<federation::TunnelDial> diagnosis_;
  std::unique_ptr<ApplicationCheck> check_;
  std::unique_ptr<net::ByteStream> stream_;
  FrameReader reader_;
  std::size_t received_ = 0;
};

struct PathProbes::Batch {
  std::vector<ProbeResult> results;
  std::list<PathProbe> probes;
  std::size_t pending = 0;
  ProbesDone done;
};

PathProbes::PathProbes(WorkerContext& worker) : worker_(worker) {}

PathProbes::~PathProbes() = default;

void PathProbes::run(std::vector<ProbeTarget> targets, ProbesDone done) {
  Batch& batch = *batches_.emplace_back(std::make_unique<Batch>());
  batch.done = std::move(done);
  batch.pending = targets.size() + 1;  // the extra count keeps the batch alive while its probes start
  for (ProbeTarget& target : targets) batch.results.push_back({.target = std::move(target)});
  for (ProbeResult& result : batch.results)
    batch.probes.emplace_back(worker_, result, [this, &batch] { on_probe_done(batch); }).start();
  on_probe_done(batch);
}

void PathProbes::on_probe_done(Batch& batch) {
  if (--batch.pending != 0) return;
  batch.done(std::move(batch.results));
  const auto entry = std::find_if(batches_.begin(), batches_.end(),
                                  [&](const auto& other) { return other.get() == &batch; });
  worker_.loop().destroy_later(std::move(*entry));
  batches_.erase(entry);
}

}  // namespace mesh::proxy
