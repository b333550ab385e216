#include "daemon/container_part.h"

#include <algorithm>

#include "agent/proxy/balancing/frontends.h"
#include "agent/proxy_config/proxy_feed.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "daemon/process/memory_file.h"
#include "net/host/resolv_conf.h"
#include "net/socket/client_address.h"

namespace mesh::daemon {

using agent::containers::Container;

namespace {

dns::ContainerNetwork dns_network_of(const Container& container) {
  dns::ContainerNetwork network{.isolated = !container.host_resolvers};
  for (const std::string& text : container.network_resolvers)
    if (const auto ip = net::IpAddress::parse(text); ip.ok())
      network.resolvers.push_back({*ip, net::kDnsPort});
  if (container.sockets.dns_queue != 0)
    network.socket_queue = net::namespace_alias("dns/" + container.service.id);
  return network;
}

}  // namespace

ContainerPart::ContainerPart(net::Loop& loop, agent::Agent& agent, ApiLoop& api, const model::Config& config,
                             UniqueFunction<void()> on_listeners)
    : loop_(loop),
      agent_(agent),
      api_(api),
      socket_path_(agent::containers::helper_socket_path(config.run_dir)),
      on_listeners_(std::move(on_listeners)),
      sidecars_enabled_(config.sidecars_enabled),
      containers_only_(config.containers_only) {
  reload(config);
  const MonoTime deadline = mono_now() + kContainerStateWaitMax;
  while (helper_ != nullptr) {
    auto packet = helper_->wait(deadline - mono_now());
    const Result<bool> complete = packet.ok() ? on_packet(std::move(*packet)) : Result<bool>(packet.error());
    if (complete.ok() && *complete) break;
    if (!complete.ok()) disconnect(complete.error());
  }
}

void ContainerPart::reload(const model::Config& config) {
  declared_.clear();
  for (const model::ServiceDefinition& service : config.services)
    if (!service.netns.empty()) declared_.push_back(agent::containers::declared_container(service));
  enabled_ = !declared_.empty() || !config.container_engines.empty() || sidecars_enabled_ || containers_only_;
  api_.set_containers_enabled(enabled_);
  has_engines_ = !config.container_engines.empty();
  if (helper_ == nullptr && !enabled_ && !in_use_.empty()) expiry_timer_.start_after(kNetnsHelperAbsenceMax);
  if (helper_ == nullptr) return connect();
  if (const Status sent = helper_->send({}); !sent.ok()) disconnect(sent.error());
}

// The helper responds with its state.
void ContainerPart::register_again() {
  if (helper_ == nullptr) return;
  if (const Status sent = helper_->send({}); !sent.ok()) disconnect(sent.error());
}

void ContainerPart::follow_client_ip(const agent::AgentView& view) {
  const std::pair inputs(view.local.definition_revision(),
                         view.catalog.table_hash(model::config_table(model::ConfigKind::ServiceDefaults)));
  if (!enabled_ || std::exchange(preserving_inputs_, inputs) == inputs) return;
  std::set<std::string> ids;
  for (const auto& [id, service] : view.local.services())
    if (service.in_namespace && agent::preserves_client_ip(service, view.catalog).value_or(false))
      ids.insert(service.instance.id);
  if (ids == preserving_) return;
  const bool was_empty = std::exchange(preserving_, std::move(ids)).empty();
  if (!containers_only_) return;  // elsewhere meshd-steer has the table, and there are no pods
  if (was_empty) send_requests();
  use_sockets(Descriptors(in_use_));
}

// Callers find a pod only in the catalog. One without ports needs just its certificate, which the agent has
// if it runs another instance of the service.
void ContainerPart::follow_catalog(const agent::AgentView& view) {
  const std::pair inputs(view.local.definition_revision(), view.catalog.table_hash(model::kTableInstances));
  if (std::exchange(listed_inputs_, inputs) == inputs) return;
  std::map<std::string_view, std::string_view> listed;  // the service by ID
  for (const model::ServiceInstance* row : view.catalog.instances_on(view.local.node().id.text()))
    listed[row->id] = row->name;
  const auto is_listed = [&listed](const model::ServiceInstance& own) { return listed[own.id] == own.name; };
  std::set<std::string_view> running;
  for (const auto& [id, service] : view.local.services())
    if (is_listed(service.instance)) running.insert(service.instance.name);
  ListOf<std::string> ids;
  for (const auto& [id, service] : view.local.services())
    if (is_listed(service.instance) ||
        (service.instance.ports.empty() && running.contains(service.instance.name)))
      ids.push_back(service.instance.id);
  if (std::exchange(startable_, ids) != ids) send_requests();
}

void ContainerPart::update(const agent::AgentView& view) {
  follow_client_ip(view);
  if (containers_only_) follow_catalog(view);
  if (!sidecars_enabled_ || (requests_ && services_.same_version(view.local.services()))) return;
  services_ = view.local.services();
  auto requests = agent::containers::sidecar_requests(view.local);
  if (requests_ == requests) return;
  requests_ = std::move(requests);
  send_requests();
  use_sockets(Descriptors(in_use_));
}

void ContainerPart::send_requests() {
  if (helper_ == nullptr || (!requests_ && (sidecars_enabled_ || !containers_only_))) return;
  auto requests = requests_.value_or(agent::containers::SidecarRequests());
  requests.client_table = containers_only_ && !preserving_.empty();
  requests.startable = startable_;
  const auto file = write_memory_file(encode(requests));
  const Status sent = file.ok() ? helper_->send({}, file->get()) : Status(file.error());
  if (!sent.ok()) disconnect(sent.error());
}

void ContainerPart::connect() {
  if (!enabled_ || helper_ != nullptr) return;
  auto socket = net::PacketSocket::connect(socket_path_);
  if (!socket.ok()) return disconnect(socket.error());
  helper_ = std::move(*socket);
  if (!helper_->peer_is_trusted())
    return disconnect(error(Code::Denied, "{} belongs to another user", socket_path_));
  if (const Status watched = helper_->watch(loop_, [this] { on_readable(); }); !watched.ok())
    return disconnect(watched.error());
  send_requests();
}

void ContainerPart::disconnect(const Error& reason) {
  if (helper_failure_.empty() && needs_helper()) LOG_WARN("meshd-netns is unavailable", {"error", reason});
  if (helper_failure_.empty() && (!reported_.containers.empty() || !in_use_.empty()))
    expiry_timer_.start_after(kNetnsHelperAbsenceMax);
  helper_failure_ = reason.message;
  helper_.reset();
  received_.clear();
  frontends_id_ = 0;
  reported_.engines.clear();
  reconnect_timer_.start_after(milliseconds(250));
}

void ContainerPart::on_readable() {
  for (;;) {
    auto received = helper_->receive();
    if (!received.ok()) return disconnect(received.error());
    auto& packet = *received;
    if (!packet) return;
    if (const auto handled = on_packet(std::move(*packet)); !handled.ok()) return disconnect(handled.error());
  }
}

Result<bool> ContainerPart::on_packet(net::Packet packet) {
  MESH_TRY(header, decode<agent::containers::PacketHeader>(packet.bytes));
  if (header.id != 0) {
    received_[header.id] = std::make_shared<const UniqueFd>(std::move(packet.attachment));
    return false;
  }
  MESH_TRY(next, decode_memory_file<agent::containers::State>(packet.attachment.get()));
  // A restarted helper that has not read the requests yet. Its state would close the sidecars' listeners.
  if (next.awaits_sidecars && requests_) return false;
  MESH_TRY_STATUS(read_frontends(next.frontends));
  // The descriptor is among those received only once.
  if (const auto table = received_.find(next.client_table); table != received_.end())
    if (const Status mapped = net::set_client_table(table->second->get()); !mapped.ok())
      LOG_WARN("pods cannot see the addresses of their clients", {"error", mapped.error()});
  helper_failure_.clear();
  helper_absent_ = false;
  expiry_timer_.stop();
  apply(std::move(next));
  received_ = in_use_;
  return true;
}

Status ContainerPart::read_frontends(std::uint64_t id) {
  if (id == 0) frontends_.reset();
  if (std::exchange(frontends_id_, id) == id || id == 0) return {};
  const auto file = received_.find(id);
  if (file == received_.end()) return error(Code::Corrupt, "the state refers to a table that was not sent");
  MESH_TRY(table, decode_memory_file<proxy::FrontendTable>(file->second->get()));
  frontends_ = std::make_shared<const proxy::FrontendTable>(std::move(table));
  return {};
}

void ContainerPart::apply(agent::containers::State next) {
  reported_ = std::move(next);
  std::vector<model::ServiceDefinition> services;
  for (const Container& container : reported_.containers)
    if (container.failure.empty()) services.push_back(container.service);
  const auto previous = std::exchange(rejections_, agent_.set_containers(services));
  for (const auto& [id, reason] : rejections_)
    if (!previous.contains(id)) LOG_ERROR("container not registered", {"service", id}, {"why", reason});
  publish_sockets(received_);
}

// The sockets stay open, so that names still resolve and mesh calls are rejected instead of reaching the
// container's own loopback.
void ContainerPart::on_helper_absent() {
  if (!enabled_) return apply({});
  helper_absent_ = true;
  rejections_ = agent_.set_containers({});
  for (Container& container : reported_.containers) {
    rejections_[container.service.id] = "meshd-netns is unavailable";
    container.sockets.queue = 0;
  }
  publish_sockets(Descriptors(in_use_));
}

void ContainerPart::publish_sockets(const Descriptors& available) {
  use_sockets(available);
  on_listeners_();
}

void ContainerPart::use_sockets(const Descriptors& available) {
  in_use_.clear();
  std::vector<proxy::ServiceBind> binds;
  dns::Server::ContainerSockets resolvers;
  std::map<net::IpAddress, net::SharedFd> queues;
  for (const auto* list : {&reported_.containers, &reported_.sidecars}) {
    for (const Container& container : *list) {
      if (!container.failure.empty()) continue;
      const agent::containers::Sockets& sockets = container.sockets;
      add_binds(container, available, binds);
      use(available, sockets.link);  // steering continues while the helper restarts
      if (auto udp = use(available, sockets.dns_udp), tcp = use(available, sockets.dns_tcp); udp && tcp)
        resolvers[udp] = {tcp, dns_network_of(container)};
      if (auto datagrams = use(available, sockets.dns_queue))
        queues.emplace(*dns_network_of(container).socket_queue, std::move(datagrams));
      auto queue = use(available, sockets.queue);
      // Until the agent has restored its services, it has no instance that could have the same alias.
      if (!queue || (container.sidecar && requests_ && !is_requested(container))) continue;
      const std::string& id = container.service.id;
      queues.emplace(container.sidecar ? agent::allocation_alias(id) : net::namespace_alias(id), queue);
    }
  }
  for (const std::uint64_t link : reported_.guards) use(available, link);
  net::set_namespace_queues(std::move(queues));
  api_.set_container_sockets(std::move(resolvers));
  listeners_ = std::make_shared<const std::vector<proxy::ServiceBind>>(std::move(binds));
  if (!requests_) return;
  agent::ListenerStates states;
  for (const Container& sidecar : sidecars()) states[sidecar.service.id] = attachment_failure(sidecar);
  agent_.report_listeners(agent::ListenerPlace::Allocation, std::move(states));
}

net::SharedFd ContainerPart::use(const Descriptors& available, std::uint64_t id) {
  const auto found = available.find(id);
  return found == available.end() ? nullptr : in_use_.insert(*found).first->second;
}

void ContainerPart::add_binds(const Container& container, const Descriptors& available,
                              std::vector<proxy::ServiceBind>& binds) {
  const agent::containers::Sockets& sockets = container.sockets;
  const bool admitted =
      container.sidecar ? is_requested(container) : !rejections_.contains(container.service.id);
  const auto listen = [&](std::uint64_t id, proxy::ServiceBind bind) {
    if (admitted) bind.owner = model::fold_name(container.service.name);
    bind.socket = use(available, id);
    bind.container = container.name;
    if (const auto ip = net::IpAddress::parse(container.ip); ip.ok()) {
      bind.container_ip = *ip;
      // Unlike a container's, a pod's address is valid on other hosts.
      bind.reports_container_ip =
          container.firewall.scheduled &&
          container.service.preserve_client_ip.value_or(preserving_.contains(container.service.id));
    }
    // A direct port selects its instance by ID, which another service may have registered since.
    if (bind.socket != nullptr && (admitted || bind.instance.empty())) binds.push_back(std::move(bind));
  };
  proxy::ServiceBind mesh;
  mesh.any_port = container.sidecar.has_value();
  listen(sockets.listener, mesh);
  listen(sockets.listener6, mesh);
  const auto upstreams = model::instance_of(container.service, model::NodeId()).upstreams;
  for (std::size_t i = 0; i < std::min(upstreams.size(), sockets.upstreams.size()); ++i) {
    proxy::ServiceBind bind;
    bind.to = {model::ServiceName(upstreams[i].key(agent_.view()->datacenter)), upstreams[i].port_name};
    listen(sockets.upstreams[i], std::move(bind));
  }
  if (!container.sidecar) return;
  proxy::ServiceBind inbound;
  inbound.instance = container.service.id;
  listen(sockets.direct, inbound);
  const auto& ports = container.sidecar->exposed_ports;
  for (std::size_t i = 0; i < std::min(ports.size(), sockets.exposed.size()); ++i) {
    inbound.exposed_port = static_cast<std::uint16_t>(ports[i]);
    listen(sockets.exposed[i], inbound);
  }
}

// The helper's state lags behind the registrations.
bool ContainerPart::is_requested(const Container& sidecar) const {
  const agent::LocalService* service = services_.find(sidecar.service.id);
  return service != nullptr && service->in_allocation() && service->direct != nullptr &&
         service->instance.id == sidecar.service.id && service->instance.name == sidecar.service.name;
}

// Omits the registrations on which the helper has not reported.
std::vector<Container> ContainerPart::sidecars() const {
  std::vector<Container> all;
  for (const Container& sidecar : reported_.sidecars) {
    if (!sidecar.sidecar || !is_requested(sidecar)) continue;
    all.push_back(sidecar);
    if (helper_absent_) all.back().failure = "meshd-netns is unavailable";
  }
  return all;
}

// A host can enable sidecars without running Nomad.
bool ContainerPart::needs_helper() const {
  return !declared_.empty() || has_engines_ || containers_only_ ||
         (requests_ && !requests_->sidecars.empty());
}

bool ContainerPart::captures() const {
  const auto has_capture = [](const Container& container) { return container.firewall.capture; };
  return std::ranges::any_of(reported_.containers, has_capture) ||
         std::ranges::any_of(reported_.sidecars, has_capture);
}

agent::containers::State ContainerPart::state() const {
  agent::containers::State all = reported_;
  for (Container& container : all.containers) {
    if (!container.failure.empty()) continue;
    if (const auto found = rejections_.find(container.service.id); found != rejections_.end())
      container.failure = found->second;
    else if (!agent_.view()->local.services().contains(container.service.id))
      container.failure = "it was deregistered; 'meshctl reload' registers it again";
  }
  for (const Container& declared : declared_) {
    const auto same = [&](const Container& other) { return other.service.id == declared.service.id; };
    if (std::none_of(all.containers.begin(), all.containers.end(), same))
      all.containers.emplace_back(declared).failure = "meshd-netns has not attached it";
  }
  all.sidecars = sidecars();
  if (!requests_) return all;
  for (const agent::containers::SidecarRequest& request : requests_->sidecars) {
    const auto same = [&](const Container& other) { return other.service.id == request.id; };
    if (std::none_of(all.sidecars.begin(), all.sidecars.end(), same))
      all.sidecars.emplace_back(agent::containers::sidecar_container(request)).failure =
          "meshd-netns has not attached it";
  }
  return all;
}

agent::doctor::Findings ContainerPart::findings() const {
  agent::doctor::Findings out;
  if (needs_helper() && !helper_failure_.empty())
    out.push_back(agent::doctor::fault({"containers", "meshd-netns"}, "is unavailable: " + helper_failure_,
                                       "run 'systemctl enable --now meshd-netns'"));
  agent::doctor::append(out, agent::containers::container_findings(state()));
  for (const auto* list : {&reported_.containers, &reported_.sidecars})
    for (const Container& container : *list)
      if (container.failure.empty() && !container.routes_clients &&
          preserving_.contains(container.service.id))
        out.push_back(agent::doctor::fault(
            {"client addresses", container.name},
            "preserve_client_ip is set, so calls to it fail: it has no route to the agent's source address",
            "run 'systemctl restart meshd-netns'; a container without a default route needs "
            "mesh.exposure=mesh"));
  // A Nomad client has an engine, but does not need container_engines.
  if (!has_engines_ && !sidecars_enabled_ && !containers_only_)
    agent::doctor::append(out, agent::containers::unknown_engine_findings());
  agent::doctor::append(out, agent::containers::unguarded_address_findings(agent_.view()->local));
  return out;
}

void ContainerPart::explain(const model::ExplainQuestion& question, agent::doctor::Findings& steps) const {
  explain_containers(state(), agent_.view()->local, question.source, question.destination, steps);
}

}  // namespace mesh::daemon
