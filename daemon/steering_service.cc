#include "daemon/steering_service.h"

#include <filesystem>

#include "base/telemetry/log.h"
#include "daemon/steer/capture_list.h"

namespace mesh::daemon {

SteeringService::SteeringService(net::Loop& loop, MetricRegistry& metrics, const model::Config& config,
                                 proxy::Proxy& proxy, agent::SnapshotBuilder& builder, Dns dns)
    : builder_(builder),
      uses_helper_(!config.containers_only),
      dns_(dns.sockets),
      egress_(metrics),
      client_(loop, {.socket_path = config.run_dir + "/steer.sock",
                     .on_dns_answers = std::move(dns.on_answers),
                     .on_egress =
                         [this, &loop](const steer::EgressReport& report) {
                           egress_.take(report, loop.now());
                           helper_has_rules_ = !report.no_rules;
                           update_rules();
                         }}),
      registered_(loop, metrics, config.run_dir) {
  registered_.configure(config.services);
  if (!uses_helper_) return;
  const auto ipv6_port = proxy.listen_ipv6();
  if (!ipv6_port.ok()) LOG_DEBUG("nftables cannot capture IPv6 connections", {"cause", ipv6_port.error()});
  client_.hand_over(
      {proxy.outbound_descriptors(), dns_.udp, dns_.tcp, ipv6_port.ok() ? *ipv6_port : std::uint16_t{0}});
  // The capture list stands in until the helper reports, since the kernel keeps capturing while it is down.
  std::error_code failure;
  helper_has_rules_ = std::filesystem::file_size(steer::kDefaultListPath, failure) != 0 && !failure;
  registered_.set_has_rules(helper_has_rules_);
}

void SteeringService::set_container_capture(bool captures) {
  containers_capture_ = captures;
  update_rules();
}

// The hooks cost every connection on the host a little, so they are loaded only once a service needs them.
void SteeringService::request_client_table(const agent::AgentView& view) {
  if (!uses_helper_ || client_.requests_client_table()) return;
  const std::pair state(view.local.revision(),
                        view.catalog.table_hash(model::config_table(model::ConfigKind::ServiceDefaults)));
  if (std::exchange(without_client_ip_, state) == state) return;
  for (const auto& [id, service] : view.local.services())
    if (agent::preserves_client_ip(service, view.catalog).value_or(false))
      return client_.request_client_table();
}

void SteeringService::update_rules() {
  if (registered_.set_has_rules(helper_has_rules_ || containers_capture_)) builder_.refresh();
}

}  // namespace mesh::daemon
