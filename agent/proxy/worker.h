// One loop of the data plane: owns its parts and applies snapshots to them. Proxy posts to that loop.
#pragma once

#include "agent/proxy/listeners/forwarded_client.h"
#include "agent/proxy/listeners/handover.h"
#include "agent/proxy/listeners/listener_manager.h"
#include "agent/proxy/probe/path_probe.h"
#include "agent/proxy/probe/refusal_tracker.h"
#include "agent/proxy/telemetry/link_probes.h"
#include "agent/proxy/udp/udp_handover.h"

namespace mesh::proxy {

class Worker {
 public:
  Worker(net::Loop& loop, const WorkerOptions& options, const ListenerOptions& listening, net::HandshakePool& pool,
         const CallerProof& proof, SharedBudgets& budgets, ProxyMetrics& metrics);
  ~Worker() { connections_.close_all(); }

  [[nodiscard]] WorkerContext& context() { return context_; }
  [[nodiscard]] ConnectionTable& connections() { return connections_; }
  [[nodiscard]] ListenerManager& listeners() { return listeners_; }
  [[nodiscard]] Handover& handover() { return handover_; }
  [[nodiscard]] PathProbes& probes() { return probes_; }

  void take(ProxySnapshotPtr snapshot);
  // CallTally::take(), after adding the calls in flight and the links to other agents.
  [[nodiscard]] std::vector<model::PairCounts> take_calls();
  // This worker carries the host's outbound UDP, unless `datagrams` is null, and moves UDP between processes.
  void carry(DatagramSource* datagrams);
  [[nodiscard]] UdpHandover& udp_handover() { return *udp_handover_; }  // REQUIRES carry()
  // This worker runs the host's RefusalTracker, from its first snapshot until it stops accepting.
  void track_refusals(RefusalTracker::Observer observer, std::vector<PinnedDial> inherited);
  void suspect(const PinnedDial& dial, model::ReasonCode reason);
  // Without a socket, the request was denied and is only recorded.
  void forward(ForwardedClient client);
  // Takes no new connections or datagrams.
  void stop_accepting();

 private:
  void update_endpoints(const EndpointTable& before);
  void report_services_in_use();
  void record_denial(const ForwardedClient& client);

  const bool reports_panics_;
  WorkerContext context_;
  ConnectionTable connections_{context_};
  ListenerManager listeners_;
  Handover handover_{connections_};
  PathProbes probes_{context_};
  LinkProbes link_probes_;
  std::unique_ptr<UdpRouter> udp_;
  std::unique_ptr<UdpHandover> udp_handover_;
  std::unique_ptr<RefusalTracker> refusals_;
  std::size_t panics_ = 0;  // entries of the endpoint table that are in panic mode
  net::Timer use_timer_{context_.loop(), [this] { report_services_in_use(); }};
};

}  // namespace mesh::proxy
