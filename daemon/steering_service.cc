#include "daemon/steering_service.h"

#include <filesystem>
#include <utility>

#include "base/telemetry/log.h"
#include "daemon/steer/capture_list.h"
#include "model/policy/person_exposure.h"
#include "net/host/cgroup_tree.h"
#include "net/socket/client_address.h"

namespace mesh::daemon {

SteeringService::SteeringService(net::Loop& loop, MetricRegistry& metrics, const model::Config& config,
                                 proxy::Proxy& proxy, agent::DatagramQueue& datagrams,
                                 agent::SnapshotBuilder& builder, Dns dns)
    : datagrams_(datagrams),
      builder_(builder),
      uses_helper_(!config.containers_only),
      dns_(dns.sockets),
      egress_(metrics),
      client_(loop,
              {.socket_path = config.run_dir + "/steer.sock",
               .on_change = [this](const SteerState&) { end_helper_wait(); },
               .on_dns_answers = std::move(dns.on_answers),
               .on_egress =
                   [this, &loop](const steer::EgressReport& report) {
                     count_lost_datagrams(report);
                     egress_.take(report, loop.now());
                     helper_has_rules_ = !report.no_rules;
                     update_rules();
                   },
               .on_senders = [this](std::vector<UniqueFd> received) { take_senders(std::move(received)); }}),
      registered_(loop, metrics, config.run_dir),
      helper_wait_(loop, [this] { builder_.publish(); }) {
  SteeringService::reload(config);
  if (!uses_helper_) return;
  helper_wait_.start_after(kFirstHelperWaitMax);
  const auto ipv6_port = proxy.listen_ipv6();
  if (!ipv6_port.ok()) LOG_DEBUG("nftables cannot capture IPv6 connections", {"cause", ipv6_port.error()});
  client_.hand_over(
      {proxy.outbound_descriptors(), dns_.udp, dns_.tcp, ipv6_port.ok() ? *ipv6_port : std::uint16_t{0}});
  // The capture list stands in until the helper reports, since the kernel keeps capturing while it is down.
  std::error_code failure;
  helper_has_rules_ = std::filesystem::file_size(steer::kDefaultListPath, failure) != 0 && !failure;
  registered_.set_has_rules(helper_has_rules_);
}

void SteeringService::reload(const model::Config& config) {
  declared_ = {config.services, config.service_settings};
  in_effect_ = agent::with_protections(declared_, *protections_, *local_addresses_);
  registered_.configure(agent::guarded_definitions(declared_, in_effect_, *found_));
}

void SteeringService::on_view(const agent::AgentViewPtr& view) {
  const agent::LocalState& local = view->local;
  if (local.protections() == protections_ && local.local_addresses() == local_addresses_) return;
  protections_ = local.protections();
  local_addresses_ = local.local_addresses();
  in_effect_ = agent::with_protections(declared_, *protections_, *local_addresses_);
  update_guards();
}

// Configuring ends the writer's wait for the first addresses, so only a change may do it.
void SteeringService::update_guards() {
  agent::GuardedDefinitions guarded = agent::guarded_definitions(declared_, in_effect_, *found_);
  if (guarded != registered_.guarded()) registered_.configure(std::move(guarded));
}

void SteeringService::set_found_addresses(const std::shared_ptr<const agent::AddressesByInstance>& found) {
  if (std::exchange(found_, found) == found) return;
  registered_.set_found_addresses(found);
  update_guards();
}

void SteeringService::set_container_capture(bool captures) {
  containers_capture_ = captures;
  update_rules();
}

// The hooks cost every connection on the host a little, so they are loaded only once a service needs them.
void SteeringService::request_client_table(const agent::AgentView& view) {
  if (!uses_helper_) return;
  if (client_.requests_client_table()) return client_.request_client_table(view.local.node().address);
  const std::pair state(view.local.definition_revision(),
                        view.catalog.table_hash(model::config_table(model::ConfigKind::ServiceDefaults)));
  if (std::exchange(without_client_ip_, state) == state) return;
  for (const auto& [id, service] : view.local.services())
    if (agent::preserves_client_ip(service, view.catalog).value_or(false))
      return client_.request_client_table(view.local.node().address);
}

// The routes are in place before the first grant. A host whose own address is loopback, as in `meshd dev`,
// usually has no helper. Only there may a person look like localhost, which the grant's warning reports.
void SteeringService::prepare_for_people(const agent::AgentView& view) {
  if (view.catalog.forwarders().size() == 0 || view.local.services().empty()) return;
  net::set_person_route_optional(model::has_loopback_address(view.local.node()));
  if (uses_helper_) client_.request_client_routes();
}

// The records stay valid without the helper, since their keys are never reused.
void SteeringService::take_senders(std::vector<UniqueFd> descriptors) {
  if (descriptors.empty()) return datagrams_.attach(nullptr);
  const Status mapped = net::set_sender_records({.callers = descriptors[steer::kCallerTable].get(),
                                                 .cgroup_paths = descriptors[steer::kCgroupTable].get(),
                                                 .cgroup_root = net::CgroupTree::find_root().value_or("")});
  if (!mapped.ok()) LOG_WARN("callers that have exited cannot be identified", {"cause", mapped.error()});
  datagrams_.attach(std::make_shared<const agent::DatagramSockets>(
      agent::DatagramSockets{.queue = std::move(descriptors[steer::kUdpQueue]),
                             .sink = std::move(descriptors[steer::kUdpSink]),
                             .replies = std::move(descriptors[steer::kUdpReplies])}));
}

// A new helper counts from zero. A new agent also counts what was lost while none ran.
void SteeringService::count_lost_datagrams(const steer::EgressReport& report) {
  const std::uint64_t before = egress().udp_drops.lost;
  const std::uint64_t now = report.udp_drops.lost;
  if (now != before && report.udp_drops_recent) datagrams_.add_lost(now > before ? now - before : now);
}

agent::UdpSenderFact SteeringService::udp_sender_fact() const {
  if (!egress().udp_drops_recent) return {};
  const steer::UdpDrops& drops = egress().udp_drops;
  const std::string& failure = state().answer.senders_failure;
  return {.refused = failure.empty() ? drops.foreign : drops.refused,
          .lost = drops.lost,
          .failure = failure,
          .misdirected = drops.misdirected};
}

void SteeringService::end_helper_wait() {
  if (!loading()) return;
  helper_wait_.stop();
  builder_.publish();
}

void SteeringService::update_rules() {
  if (registered_.set_has_rules(helper_has_rules_ || containers_capture_)) builder_.refresh();
}

}  // namespace mesh::daemon
