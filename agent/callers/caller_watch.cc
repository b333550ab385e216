#include "agent/callers/caller_watch.h"

#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "agent/claims/file_claims.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/telemetry/log.h"
#include "model/names.h"

namespace mesh::agent {

namespace {

constexpr std::string_view kManagementTag = "management";  // Spring Cloud Consul's default

// The ports on which a listener on ::1 may be another service, or one of the agent's own.
std::set<std::uint16_t> declared_ipv6_ports(const LocalState& local) {
  std::set<std::uint16_t> ports;
  const auto add_listener = [&ports](const std::string& bind) {
    if (const auto at = net::Address::parse(bind); at.ok() && at->ip.is_v6()) ports.insert(at->port);
  };
  for (const auto& [id, service] : local.services()) {
    if (service.in_namespace) continue;
    const model::ServiceInstance target = service.dialled();
    if (const auto ip = dial_ip(target.address); ip && ip->is_v6())
      for (const model::ServicePort& port : target.ports) ports.insert(port.port);
    for (const model::Upstream& upstream : target.upstreams) add_listener(upstream.bind);
    for (const model::Ingress& ingress : target.ingress) add_listener(ingress.bind);
  }
  return ports;
}

std::optional<net::IpAddress> listening_ip(const LocalState& local, const std::string& address, const model::ServiceInstance* row) {
  if (const auto ip = dial_ip(address)) return ip;
  const std::string own = local.host_address(address, row);
  return own.empty() ? std::nullopt : dial_ip(own);
}

// An application calls other services before it registers, and after it has deregistered.
void add_reserved_processes(const LocalState& local, std::vector<ServiceProcess>& all) {
  for (const LocalService& reservation : local.reservations()) {
    ServiceProcess one{"settings of " + reservation.instance.name, model::fold_name(reservation.instance.name), reservation.instance.process, {}};
    one.library_mode = reservation.library_mode;
    one.is_management = one.service.ends_with(fmt::format("-{}", kManagementTag));
    const auto is_same = [&one](const ServiceProcess& other) { return other.service == one.service && other.rule == one.rule; };
    if (reservation.has_process_rule() && std::ranges::none_of(all, is_same)) all.push_back(std::move(one));
  }
}

std::vector<ServiceProcess> processes_of(const LocalState& local, const model::Catalog& catalog) {
  const std::set<std::uint16_t> declared = declared_ipv6_ports(local);
  const FileClaims files(local, catalog);
  std::vector<ServiceProcess> all;
  for (const auto& [id, service] : local.services()) {
    if (service.in_namespace) continue;  // a host process on the same port must not get its identity
    ServiceProcess one{id, model::fold_name(service.instance.name), service.instance.process, {}};
    one.library_mode = service.library_mode;
    one.ranges = service.ranges;
    if (const auto ip = listening_ip(local, service.instance.address, catalog.instance(local.node().id, id)))
      for (const model::ServicePort& port : service.instance.ports) one.listens.push_back({*ip, port.port});
    if (service.sidecar_target) {  // counts only while nothing listens on the registered address
      const model::ServiceInstance target = service.dialled();
      if (const auto ip = listening_ip(local, target.address, nullptr); ip && target.port != 0) one.listens.push_back({*ip, target.port});
    }
    for (const model::Upstream& upstream : service.instance.upstreams)
      if (upstream.socket != model::UpstreamSocket{}) one.sockets.push_back(upstream.socket);
    if (may_listen_on_ipv6_loopback(service)) {
      const model::ServiceInstance target = service.dialled();
      for (const model::ServicePort& port : target.ports)
        if (!declared.contains(port.port)) one.ipv6_ports.push_back(port.port);
    }
    if (service.is_nomad_job())
      for (net::Address& at : one.listens) at.ip = nomad_job_ip(at.ip, local.node());
    if (service.claims.remote_only) one.listens.clear();
    if (!files.winners_over(service).empty()) {
      one.listens.clear();
      one.ipv6_ports.clear();
    }
    one.yields_to = files.owners_over(service);
    if (const auto ip = dial_ip(local.node().address); ip && !one.yields_to.empty() && !one.listens.empty() && !model::is_ip(service.instance.address))
      for (const model::ServicePort& port : service.instance.ports) one.published.push_back({*ip, port.port});
    if (service.tracks_addresses()) {
      const std::string resolved = local.host_address(service.instance.address, catalog.instance(local.node().id, id));
      one.addresses = declared_addresses(local.node(), service.instance, resolved.empty() || resolved.starts_with("127.") ? service.instance.address : resolved);
    }
    if (!service.has_file_rule() || service.source == Source::File) one.except_uids = service.claims.except_users;
    one.closes_own_ports = service.settings && service.has_file_rule() && service.instance.exposure != model::Exposure::Open;
    one.is_management = std::ranges::count(service.instance.tags, kManagementTag) != 0;
    // Equal rules from files and operators stay ambiguous.
    if (!service.has_file_rule() && one.rule != model::ProcessMatch{} && std::ranges::count(service.claims.approved, model::kAnyService) == 0)
      one.since = service.held_since(kProcessClaimKey);
    all.push_back(std::move(one));
  }
  add_reserved_processes(local, all);
  return all;
}

}  // namespace

bool may_listen_on_ipv6_loopback(const LocalService& service) {
  const auto is_open = [](const std::string& address) { return address.empty() || model::same_name(address, "localhost"); };
  return !service.in_namespace && !service.is_nomad_job() && service.link == nullptr && is_open(service.instance.address) &&
         (!service.sidecar_target || is_open(service.sidecar_target->address));
}

CallerWatch::CallerWatch(net::Loop& loop, std::unique_ptr<HostView> host, MetricRegistry& metrics,
                         UniqueFunction<void()> on_change)
    : finder_(std::make_shared<RuleFinder>(std::move(host))),
      on_change_(std::move(on_change)),
      unknown_(metrics.gauge({.name = "meshd_proxy_services_without_processes",
                              .help = "Local services whose processes cannot be identified."})),
      loop_(loop),
      timer_(loop, [this] { look(); }),
      worker_(loop.ref(), net::WorkerPool::blocking()) {}

void CallerWatch::update(const LocalState& local, const model::Catalog& catalog) {
  if (revision_ == local.definition_revision() && acl_mode_ == catalog.acl_mode()) return;
  acl_mode_ = catalog.acl_mode();
  revision_ = local.definition_revision();
  auto services = processes_of(local, catalog);
  for (ServiceProcess& service : services) {
    service.infer = infer_;
    service.ipv6_needs_rule = ipv6_needs_rule_;
  }
  if (services == services_) return;  // a check has changed
  services_ = std::move(services);
  if (on_addresses_ && !address_events_ && std::ranges::any_of(services_, [](const auto& one) { return one.addresses.has_value(); })) follow_host_addresses();
  look();
}

// Captured connections follow a floating address only once it is reported. If this fails, the periodic look finds it.
void CallerWatch::follow_host_addresses() {
  address_events_ = UniqueFd(::socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE));
  sockaddr_nl name{};
  name.nl_family = AF_NETLINK;
  name.nl_groups = RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR;
  if (!address_events_ || ::bind(address_events_.get(), reinterpret_cast<const sockaddr*>(&name), sizeof name) != 0) return;
  auto watch = net::Readable::watch(loop_, address_events_.get(), [this] {
    (void)::recv(address_events_.get(), nullptr, 0, MSG_TRUNC);  // discards one message
    look();
  });
  if (watch.ok()) address_watch_ = std::move(*watch);
}

void CallerWatch::contribute(ProxyFeedInput& input, proxy::SourcedParts& parts) const {
  input.accounts = accounts_;
  parts.processes = rules_;
}

Result<model::RunOrigin> CallerWatch::origin_of(const std::string& service) const {
  if (std::ranges::count(services_, service, &ServiceProcess::service) == 0)
    return error(Code::NotFound, "the service {} is not registered on this host", service)
        .because(ErrorCause::MissingEntry);
  const auto origin = origins_.find(service);
  if (origin == origins_.end()) return error(Code::Unavailable, "the agent has not identified the processes of {} yet; retry", service);
  return origin->second;
}

void CallerWatch::look() {
  again_ = looking_;
  if (looking_) return;
  looking_ = true;
  timer_.stop();
  worker_.run([finder = finder_, services = services_] { return finder->find(services); },
              [this](FoundRules rules) { found(std::move(rules)); });
}

void CallerWatch::found(FoundRules found) {
  looking_ = false;
  if (std::exchange(again_, false)) look();
  else if (!services_.empty() || !found.addresses.empty()) timer_.start_after(kLookInterval);
  tell(found.notes);
  origins_ = std::move(found.origins);
  for (const std::string& failure : found.account_failures)
    if (!account_failures_.contains(failure))
      LOG_WARN("cannot grant the configured user or group access to an upstream's unix socket", {"cause", failure}, {"try", "create the account"});
  account_failures_ = std::move(found.account_failures);
  if (on_addresses_ && std::exchange(addresses_, found.addresses) != found.addresses) on_addresses_(std::move(found.addresses));
  const bool first = !std::exchange(looked_, true);
  if (*found.rules == *rules_ && found.accounts == accounts_ && !first) return;
  accounts_ = std::move(found.accounts);
  const auto before = std::exchange(rules_, std::move(found.rules));
  tell_rules(*before);
  on_change_();
}

void CallerWatch::tell_rules(const proxy::ProcessRules& before) const {
  const auto& old = before.rules();
  for (const proxy::ProcessRule& rule : rules_->rules()) {
    const auto same = [&](const proxy::ProcessRule& one) { return one.service == rule.service && one.uid == rule.uid && one.folder == rule.folder; };
    if (!rule.one_off && std::none_of(old.begin(), old.end(), same))
      LOG_INFO("identified the service's processes", {"service", rule.service}, {"processes", proxy::describe(rule)});
  }
}

void CallerWatch::tell(const std::map<std::string, CallerNote>& notes) {
  std::size_t unknown = 0;
  for (const auto& [id, note] : notes) {
    if (note.to_fix) ++unknown;
    const auto before = notes_.find(id);
    if (before != notes_.end() && before->second == note) continue;
    if (note.to_fix)
      LOG_WARN("cannot identify the service's processes; its calls use the node identity", {"service", note.service},
               {"why", note.text}, {"try", "add process: {unit: NAME.service} or {user: NAME} to the service definition"});
    else
      LOG_INFO("no process currently matches the service", {"service", note.service}, {"why", note.text});
  }
  notes_ = notes;
  unknown_.set(static_cast<double>(unknown));
}

}  // namespace mesh::agent
