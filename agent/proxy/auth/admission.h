// Admission for any transport: identify the caller, count it against the limits, authorize it, and recheck
// it when the snapshot changes. A returned EndReport is a rejection. No I/O; one per worker.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <utility>

#include "agent/proxy/end_report.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/telemetry/flow_tally.h"
#include "agent/proxy/telemetry/open_flow_table.h"
#include "agent/proxy/transport/peer.h"

namespace mesh::proxy {

// A request that switched protocols. It is authorized again when policy changes, also after a hot restart.
#define MESH_ALLOWED_REQUEST_FIELDS(F)                                    \
  F(1, std::string, method, "Method", "")                                 \
  F(2, std::string, path, "Path", "as policy sees it")                    \
  F(3, ListOf<std::string>, headers, "Headers", "name and value in turn") \
  F(4, std::string, query, "Query", "")
struct AllowedRequest {
  MESH_MESSAGE(AllowedRequest, MESH_ALLOWED_REQUEST_FIELDS)
};

// The latest decision on one connection or request.
class AdmissionState {
 public:
  // Returns true if audit mode has just begun to suppress a denial, which the caller then reports.
  [[nodiscard]] bool update(const model::Decision& decision) {
    granted_ = decision.granted;
    return !std::exchange(audited_, decision.audited()) && audited_;
  }
  [[nodiscard]] bool audited() const { return audited_; }
  [[nodiscard]] bool overrides_denials() const { return audited_ || granted_; }

 private:
  bool audited_ = false;
  bool granted_ = false;
};

class Admission {
 public:
  struct Limits {
    std::size_t connections_per_service_max;  // unless the service sets its own
    std::size_t pending_max;
  };
  struct Identity {
    CallerName source;  // may be set on rejection too, for logs and metrics
    std::optional<EndReport> rejection;
  };

  // `snapshot` is the owner's pointer to the current snapshot. All references must outlive this object.
  Admission(const ProxySnapshotPtr& snapshot, const CgroupNow& cgroups, ConnectionBudget& budget,
            Limits limits)
      : snapshot_(snapshot), cgroups_(cgroups), budget_(budget), limits_(limits) {}

  // `service` is empty if there is no route. `bind` is null for a mesh address.
  [[nodiscard]] Identity identify_process(const CallerFacts& facts, const ServiceName& service,
                                          const ServiceBind* bind) const;
  // The caller and service named by a verified certificate and the TLS server name.
  [[nodiscard]] Result<CallNames> identify_peer(std::span<const std::string> uris,
                                                std::string_view server_name) const;

  // Both fail with Overloaded. A forced connection is counted but never rejected.
  [[nodiscard]] Status enter(const Party& party, bool force);
  [[nodiscard]] Status begin_setup(const Party& party);
  void end_setup(const Party& party) { pending_.leave(party.name()); }
  void leave(const Party& party) { budget_.leave(party); }
  // As enter(), until the result is destroyed.
  [[nodiscard]] Result<std::shared_ptr<void>> take_slot(const Party& party, bool force);
  // Likewise. Null if the party is at its limit.
  [[nodiscard]] std::shared_ptr<void> try_enter(const Party& party);

  // `request` is null for opaque traffic, which is denied if the service has an external authorizer.
  [[nodiscard]] model::Decision authorize(const CallerName& source, const ServiceName& service,
                                          const model::HttpFacts* request = nullptr) const;
  // Ignores an unknown (null) instance, so that a peer cannot invent flows.
  void count_flow(const CallerName& source, const LocalInstance* instance, const model::Decision& decision,
                  FlowRequest request = {}) {
    if (instance != nullptr) flows_.count(source, instance->service, decision, request);
  }
  [[nodiscard]] FlowTally& flows() { return flows_; }
  [[nodiscard]] OpenFlowTable& open_flows() { return open_flows_; }

  // Whether traffic that is already flowing must end.
  [[nodiscard]] static std::optional<EndReport> recheck(const model::Decision& latest);
  [[nodiscard]] std::optional<EndReport> recheck_instance(std::string_view id,
                                                          const ServiceName& service) const;
  [[nodiscard]] std::optional<EndReport> recheck_export(const CallerName& source,
                                                        const ServiceName& service) const;
  // Whether an open request's recheck must be skipped. The end of the compilation triggers another one.
  [[nodiscard]] bool awaits_regexes(const CallerName& source, const ServiceName& service) const;

 private:
  const ProxySnapshotPtr& snapshot_;
  const CgroupNow& cgroups_;
  ConnectionBudget& budget_;
  Limits limits_;
  Places pending_;  // by party
  FlowTally flows_;
  OpenFlowTable open_flows_;
};

// The client address that another agent reported, with a loopback IP replaced by that agent's.
// A report from another site is ignored, because it could name an address in this site.
[[nodiscard]] net::Address original_client(std::string_view reported, const net::Endpoint& agent,
                                           const CallerName& source);

}  // namespace mesh::proxy
