// What one connection from outside the mesh counts against: its listener's ClientLimits, and its address's
// part of the host's connections and memory. Worker loop only.
//
// Cost: one lock to open and one to close. HTTP/2 takes one more for each stream beyond the connection's
// recent maximum, and a rate limit one for each connection or request.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "agent/proxy/end_report.h"
#include "agent/proxy/limits/budgets.h"
#include "agent/proxy/limits/client_rates.h"
#include "agent/proxy/snapshot/snapshot.h"
#include "agent/proxy/telemetry/metrics.h"
#include "net/loop/loop.h"

namespace mesh::proxy {

// What the ingress clients of one worker share.
struct IngressBudgets {
  net::Loop& loop;
  const ProxySnapshotPtr& snapshot;
  const ProxyMetrics& metrics;
  ConnectionBudget& connections;
  ClientRates& rates;
  const std::size_t bytes_max;       // for each address
  ClientTable<std::size_t> bytes{};  // what the HTTP connections of each address hold
  Places pending{};                  // connections that have not named a service yet, by remote host
};

// A connection or request that holds no more than this is never ended for its address's memory.
inline constexpr std::size_t kClientBytesExempt = 16 * 1024;

class IngressClient {
 public:
  enum class Checks : std::uint8_t {
    All,
    HostOnly,  // for a proxy, whose connections belong to many clients
    None,      // for a connection that is already open
  };

  // `owner` is the service that declares the listener.
  IngressClient(IngressBudgets& budgets, std::string owner, const net::Address& listener,
                const net::IpAddress& ip);

  // Counts the connection until release(), unless it is rejected. Call it once.
  [[nodiscard]] std::optional<EndReport> admit(Checks checks);
  void release();

  // For meshd_proxy_ingress_accepted_total, by which `doctor` knows that the listener works.
  void count_accepted(std::string_view stage) const;

  // For a new request. `open_requests` includes it.
  [[nodiscard]] std::optional<EndReport> admit_request(std::size_t open_requests, std::size_t header_bytes);
  // Records what the connection holds now. With a report, it must be closed.
  [[nodiscard]] std::optional<EndReport> update(std::size_t open_requests, std::size_t held_bytes);

  [[nodiscard]] bool limits_request_rate() { return limits().requests_per_second != 0; }
  // REQUIRES limits_request_rate(). `client` differs from the connection's behind a trusted proxy. Returns
  // the response if the client is over the limit.
  [[nodiscard]] std::optional<EndReport> take_request_token(ClientKey client);

  [[nodiscard]] const net::Address& listener() const { return listener_; }

 private:
  [[nodiscard]] const model::ClientLimits& limits();
  [[nodiscard]] OutsideHolder holder() const { return {key_.to_string(), listener_.to_string()}; }
  void hold_bytes(std::size_t bytes);
  [[nodiscard]] std::optional<EndReport> check_memory() const;
  // Counts the rejection. `limit` is the label of the metric.
  [[nodiscard]] EndReport reject(model::ReasonCode reason, std::string_view limit, std::string text) const;

  IngressBudgets& budgets_;
  const std::string owner_;
  const net::Address listener_;
  const ClientKey key_;
  std::weak_ptr<const std::vector<ServiceBind>> limits_source_;
  model::ClientLimits limits_;
  std::size_t slots_ = 0;  // one for the connection, and one for each request after the first
  std::size_t bytes_ = 0;
  bool had_request_ = false;
  std::shared_ptr<std::size_t> address_bytes_;  // on this worker; null while bytes_ is 0
};

}  // namespace mesh::proxy
