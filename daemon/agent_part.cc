#include "daemon/agent_part.h"

#include <algorithm>
#include <utility>

#include <fmt/ranges.h>

#include "agent/doctor/absent_services.h"
#include "agent/doctor/udp_senders.h"
#include "agent/doctor/cluster.h"
#include "agent/doctor/findings.h"
#include "agent/identity/person_certificates.h"
#include "agent/library/access.h"
#include "agent/proxy/explain.h"
#include "agent/reports/traffic_reports.h"
#include "agent/xds/explain.h"
#include "base/clock.h"
#include "base/telemetry/log.h"
#include "daemon/host_config.h"
#include "daemon/own_paths.h"
#include "daemon/readiness.h"
#include "model/identity/token.h"
#include "net/loop/loop_call.h"

namespace mesh::daemon {

namespace {

// Whether the service may use library mode, and the state of its clients.
agent::doctor::Findings library_findings(const AgentServices& services, const std::string& service) {
  agent::DoctorFacts all;
  services.add_facts(all);
  agent::DoctorFacts own;
  for (const model::Finding& finding : all.library_mode)
    if (model::same_name(finding.where, service)) own.library_mode.push_back(finding);
  for (const agent::XdsFact& fact : all.xds)
    if (model::same_name(fact.service, service)) own.xds.push_back(fact);
  agent::doctor::Findings findings = agent::findings_of(own);
  for (model::Finding& finding : findings) finding.check = "library";  // in explain, "xds" is about the destination
  return findings;
}

// A server may be the only member.
bool is_unreached(const GossipPart* part, bool server) {
  return part != nullptr && !part->driver().reached() && (!server || part->driver().counts().alive != 0);
}

// As many in a line as it takes: there may be more than a place may log in a second.
void warn_of(const model::Config& config) {
  std::vector<std::string> lines;
  for (const std::string& warning : model::config_warnings(config)) {
    if (lines.empty() || lines.back().size() + 2 + warning.size() > kLogValueBytesMax) lines.push_back(warning);
    else lines.back() += "; " + warning;
  }
  for (const std::string& line : lines) LOG_WARN("configuration warning", {"what", line});
}

Error not_joined() { return error(Code::Precondition, "this host has not joined a mesh, so its agent proxies no connections"); }
Error no_catalog() { return error(Code::Unavailable, "this agent has no catalog yet"); }

// Templates written for Consul read these addresses and the segment key.
void add_tagged_addresses(model::Node& node, const model::Config& config) {
  if (!config.node_addresses.ipv4.empty()) node.tagged_addresses.emplace("lan_ipv4", config.node_addresses.ipv4);
  if (!config.node_addresses.ipv6.empty()) node.tagged_addresses.emplace("lan_ipv6", config.node_addresses.ipv6);
  const auto add = [&node](const std::string& tag, const std::string& address) {
    node.tagged_addresses.emplace(tag, address);
    node.tagged_addresses.emplace(tag + (address.find(':') == std::string::npos ? "_ipv4" : "_ipv6"),
                                  address);
  };
  add("lan", node.address);
  add("wan", config.node_addresses.wan.empty() ? node.address : config.node_addresses.wan);
}

void add_segment_meta(MapOf<std::string>& meta) {
  if (meta.size() < model::kServiceMetaMax) meta.emplace("consul-network-segment", "");
}

agent::ListenAddresses listen_addresses(const model::Config& config, const std::vector<net::Endpoint>& api,
                                        const std::vector<net::Address>& dns, AgentServices* services, bool server) {
  agent::ListenAddresses out{.bind = config.bind, .rpc_port = config.ports.rpc, .dns_alt_domains = config.dns.alt_domains,
                             .jwt_issuer = config.library_mode.jwt_issuer.value_or("")};
  for (const net::Endpoint& endpoint : api)
    (!endpoint.is_unix() && endpoint.address().port == config.ports.https ? out.https : out.http).push_back(endpoint);
  for (const net::Address& address : dns) out.dns.emplace_back(address.ip, address.port);
  out.all = api;
  out.all.insert(out.all.end(), out.dns.begin(), out.dns.end());
  if (services == nullptr) return out;
  std::ranges::copy(services->data_plane().proxy->own_listeners(), std::back_inserter(out.all));
  const auto bind = net::IpAddress::parse(config.bind);
  if (!bind.ok() || services->steering() == nullptr) return out;
  for (const std::int32_t port : {config.ports.gossip, config.ports.metrics, config.ports.forward, server ? config.ports.rpc : 0, server || config.peering_gateway ? config.ports.gateway : 0})
    if (port > 0) out.all.emplace_back(*bind, static_cast<std::uint16_t>(port));
  return out;
}

}  // namespace

AgentPart::AgentPart(net::Loop& loop, MetricRegistry& metrics, UniqueFunction<void()> on_serving)
    : loop_(loop), metrics_(metrics), on_serving_(std::move(on_serving)), api_(metrics), doctor_(loop, [this] { return doctor_input(); }), rng_(0) {}

Status AgentPart::open(Options options, Connect connect, Rng rng) {
  options_ = std::move(options);
  warn_of(options_.config);
  options_.agent.metrics = &metrics_;
  options_.agent.scripts = options_.config.script_checks;
  options_.agent.script_socket = options_.config.script_socket;
  options_.agent.reserved_paths = own_paths(options_.config);
  options_.agent.snapshot = [this] { return services_ != nullptr ? services_->snapshot() : nullptr; };
  options_.agent.on_slow_check = [this](const model::CheckDefinition& check) {
    if (services_ != nullptr && services_->snapshot() != nullptr) services_->data_plane().proxy->release_workers(*services_->snapshot(), check.service_id);
  };
  builtin_meta_ = options_.agent.node.meta;
  options_.agent.node.meta.insert(options_.config.meta.begin(), options_.config.meta.end());
  add_segment_meta(options_.agent.node.meta);
  add_tagged_addresses(options_.agent.node, options_.config);
  rng_ = rng.fork();
  channel_ = connect(loop_);
  agent_ = std::make_unique<agent::Agent>(loop_, *channel_, rng.fork(), options_.agent,
                                          [this](agent::AgentViewPtr view) { on_view(std::move(view)); });
  agent_->set_check_tls(options_.config.check_tls);
  opened_at_ = loop_.now();
  MESH_TRY_STATUS(api_.open(options_.config, connect(api_.loop()), *agent_, loop_, api_calls(), rng.fork()));
  http_at_ = api_.http_endpoints();
  dns_at_ = api_.dns_addresses();
  agent_->set_listening(listen_addresses(options_.config, http_at_, dns_at_, nullptr, false));
  if (options_.membership) {
    agent_->set_on_removed(std::move(options_.membership->on_removed));
    agent_->set_on_allowed_services([this](const std::vector<std::string>& patterns) { follow_allowed_services(patterns); });
    server_ = options_.membership->node.record.kind == model::JoinKind::Server;
    servers_told_ = options_.membership->node.record.servers;
    MESH_TRY(sockets, api_.listen_steered());
    dns_ = sockets;
  }
  api_open_ = true;
  on_view(agent_->view());
  return options_.membership ? open_gossip() : Status();
}

Status AgentPart::open_gossip() {
  MESH_TRY(opened, GossipPart::open(loop_, metrics_,
                                    {.config = options_.config,
                                     .node = options_.membership->node,
                                     .clones = *options_.membership->clones,
                                     .on_members = [this](agent::MembersPtr members) { agent_->set_members(std::move(members)); },
                                     .on_event = std::move(options_.membership->on_member_event),
                                     .on_user_event = [this](const gossip::UserEvent& event) { agent_->hear_event(event); },
                                     .on_servers = [this](const std::vector<std::string>& servers) { servers_seen(servers); }}));
  gossip_ = std::move(opened);
  const Membership& member = *options_.membership;
  gossip_keys_ = std::make_unique<GossipKeys>(loop_, *channel_, rng_.fork(),
                                              GossipKeys::Options{.files = member.files,
                                                                  .node_id = options_.agent.node.id,
                                                                  .keys = member.node.gossip_keys,
                                                                  .on_keys = [this](ByteView keys) { gossip_->set_keys(keys); }});
  return {};
}

Status AgentPart::start() {
  open_containers();
  MESH_TRY_STATUS(agent_->start(options_.config.services, options_.config.checks, options_.config.service_settings));
  api_.start();  // now it knows the catalog of the last run: nobody is told that there is none
  if (!options_.membership) return {};
  gossip_->join();
  start_discovery();
  Membership& member = *options_.membership;
  return open_services({.config = options_.config,
                        .files = std::move(member.files),
                        .node = std::move(member.node),
                        .on_identities = std::move(member.on_identities),
                        .on_servers = [this](const std::vector<std::string>& servers) { servers_told(servers); },
                        .handed = std::move(member.handed),
                        .dns = {dns_, [this](UniqueFd raw) { api_.answer_steered_through(std::move(raw)); }}},
                       *member.pool);
}

void AgentPart::open_containers() {
  const model::Config& config = options_.config;
  if (options_.membership) {
    containers_ = std::make_unique<ContainerPart>(loop_, *agent_, api_, config, [this] {
      if (services_ == nullptr) return;
      services_->steering()->set_container_capture(containers_->captures());
      services_->builder().publish();
    });
    return;
  }
  for (const model::ServiceDefinition& service : config.services)
    if (!service.netns.empty())
      LOG_WARN("service not registered: 'meshd dev' does not support netns", {"service", service.name});
}

Status AgentPart::open_services(AgentServices::Options options, net::HandshakePool& pool) {
  options.on_peer_connection = options_.on_peer_connection;
  options.on_host_names = [this](agent::HostNames names) { agent_->set_host_names(std::move(names)); };
  options.on_addresses = [this](agent::AddressesByInstance found) {
    agent_->set_found_addresses(std::move(found));
  };
  options.on_direct_ports = [this](agent::ListenerStates states) {
    agent_->report_listeners(agent::ListenerPlace::Host, std::move(states));
  };
  auto opened = std::make_unique<AgentServices>(loop_, options.node.record);
  MESH_TRY_STATUS(opened->open(std::move(options), pool, metrics_, *channel_, rng_.fork()));
  agent_->set_listening(listen_addresses(options_.config, http_at_, dns_at_, opened.get(), server_));
  services_ = std::move(opened);
  if (containers_ != nullptr) {
    services_->builder().add(*containers_);
    services_->steering()->set_container_capture(containers_->captures());
  }
  services_->update(agent_->view());
  open_reports();
  return {};
}

void AgentPart::open_reports() {
  const model::Node& node = agent_->view()->local.node();
  const auto address = net::IpAddress::parse(node.address);
  const auto is_registered = [this](const std::string& name) {
    for (const auto& [id, service] : agent_->view()->local.services())
      if (model::same_name(service.instance.name, name)) return true;
    return false;
  };
  harm_checks_ = std::make_unique<agent::HarmChecks>(
      loop_, agent::RecentCalls(api_.failed_lookups(), node.name, is_registered),
      agent::HarmChecks::Sources{.facts = [this] { return facts(); },
                                 .network = [this](const std::set<std::string>& hosts) { return network_test(&hosts); },
                                 .snapshot = [this] { return services_->snapshot(); },
                                 .on_finding = [this] { host_reports_->check_soon(); },
                                 .address = address.ok() ? *address : net::IpAddress::loopback()});
  agent::PathChecks::Sources probes{
      .plan = [this](const agent::SuspectInstance& suspect) {
        if (services_->snapshot() == nullptr) return std::vector<proxy::ProbeTarget>();
        return agent::doctor::plan_path(*services_->snapshot(), {suspect.source, suspect.destination}, suspect.instance).targets;
      },
      .probe = [this](std::vector<proxy::ProbeTarget> targets, proxy::ProbesDone done) {
        services_->data_plane().proxy->probe(std::move(targets), loop_.ref(), std::move(done));
      },
      .interface = [address] { return address.ok() ? agent::doctor::interface_with(*address) : std::string(); },
      .on_finding = [this] { host_reports_->check_soon(); }};
  path_checks_ = std::make_unique<agent::PathChecks>(*channel_, std::move(probes));
  services_->traffic().observe([this](std::vector<model::PairCounts>& parts) {
    path_checks_->on_step(parts, loop_.now());
    harm_checks_->on_step(parts);
  });
  UniqueFunction<agent::DoctorFacts()> read_facts;
  if (allows_remote_diagnostics(options_.config)) read_facts = [this] { return facts(); };
  host_reports_ = std::make_unique<agent::HostReports>(loop_, *channel_, std::move(read_facts), [this] {
    agent::doctor::Findings findings = harm_checks_->findings();
    agent::doctor::append(findings, path_checks_->findings());
    if (containers_ != nullptr) agent::doctor::append(findings, containers_->findings());
    return findings;
  });
  host_reports_->on_view(*agent_->view());
}

Status AgentPart::open_dev_proxy(net::HandshakePool& pool,
                                 UniqueFunction<void(const proxy::Identities&)> on_identities) {
  const agent::NodeFiles files(options_.config.data_dir);
  MESH_TRY(node, files.read());
  return open_services({.config = options_.config, .files = files, .node = std::move(node), .on_identities = std::move(on_identities), .dev = true}, pool);
}

void AgentPart::servers_told(const std::vector<std::string>& servers) {
  servers_told_ = servers;
  gossip_->set_servers(servers);
  tell_servers();
}

void AgentPart::servers_seen(const std::vector<std::string>& servers) {
  servers_seen_ = servers;
  tell_servers();
}

void AgentPart::start_discovery() {
  agent::DiscoverySources sources{.join = options_.config.join,
                                  .server_names = options_.membership->node.record.server_names,
                                  .known = servers_told_,
                                  .gossip_port = static_cast<std::uint16_t>(options_.config.ports.gossip)};
  discovery_ = std::make_unique<ServerDiscovery>(loop_, std::move(sources), rng_.fork(), [this](const agent::DiscoveredServers& found) {
    servers_discovered_ = found.rpc;
    gossip_->set_discovered(found.gossip);
    tell_servers();
  });
}

// Who a server is, its certificate says: an address more costs a try.
void AgentPart::tell_servers() {
  std::vector<std::string> all = servers_told_;
  for (const auto* more : {&servers_seen_, &servers_discovered_}) {
    for (const std::string& server : *more)
      if (std::find(all.begin(), all.end(), server) == all.end()) all.push_back(server);
  }
  if (options_.membership->on_servers) options_.membership->on_servers(all);
  if (services_ != nullptr) services_->keeper().set_server_candidates({all.rbegin(), all.rend()});  // the latest sources first
}

// Registers what was left out. It uses the configuration that is in effect, because the files may have been edited since.
void AgentPart::follow_allowed_services(const std::vector<std::string>& patterns) {
  options_.agent.services_allowed = patterns;
  if (services_ != nullptr) services_->keeper().set_allowed_services(patterns);
  if (containers_ != nullptr) containers_->register_again();
  const model::Config& config = options_.config;
  auto local = agent_->prepare_reload(config.services, config.checks, config.service_settings);
  if (local.ok()) agent_->commit_reload(std::move(*local), options_.agent.scripts);
  else LOG_ERROR("cannot register the newly allowed services", {"why", local.error()}, {"try", "meshctl reload"});
}

void AgentPart::suspect(std::string_view node_id) {
  if (gossip_ != nullptr) gossip_->suspect(node_id);
}

std::string_view AgentPart::pending_startup() const {
  if (!agent_->view()->replica_ready) return "the catalog";
  if (services_ == nullptr) return {};
  if (services_->steering()->uses_helper() && !services_->steering()->helper_runs()) return "meshd-steer";
  return services_->snapshot() == nullptr ? "the proxy configuration" : "";
}

void AgentPart::flush_api(UniqueFunction<void()> done) {
  api_.loop().post([back = loop_.ref(), done = std::move(done)]() mutable { (void)back.post(std::move(done)); });
}

Result<AgentPart::PreparedReload> AgentPart::prepare_reload(model::Config config) const {
  MESH_TRY(local, agent_->prepare_reload(config.services, config.checks, config.service_settings));
  MESH_TRY(api_changes, api_.prepare_reload(options_.config, config));
  MapOf<std::string> meta = builtin_meta_;
  meta.insert(config.meta.begin(), config.meta.end());
  add_segment_meta(meta);
  local.state.set_node_meta(std::move(meta));
  return PreparedReload{std::move(config), std::move(local), std::move(api_changes)};
}

void AgentPart::commit_reload(PreparedReload prepared) {
  const model::Config& config = prepared.config;
  warn_of(config);
  api_.commit_reload(std::move(prepared.api));
  agent_->commit_reload(std::move(prepared.local), config.script_checks);
  options_.agent.scripts = config.script_checks;
  agent_->set_check_tls(config.check_tls);
  if (services_ != nullptr) services_->reload(config);
  if (containers_ != nullptr) containers_->reload(config);
  // The next reload is compared with these.
  const bool other_domains = options_.config.dns.alt_domains != config.dns.alt_domains;
  options_.config.dns = config.dns;
  if (other_domains) agent_->set_listening(listen_addresses(options_.config, http_at_, dns_at_, services_.get(), server_));
  options_.config.tokens = config.tokens;
  // The doctor compares the files on disk with these.
  options_.config.services = config.services;
  options_.config.service_settings = config.service_settings;
  options_.config.checks = config.checks;
  options_.config.https = config.https;
  options_.config.check_tls = config.check_tls;
  options_.config.traces = config.traces;
}

agent::DoctorFacts AgentPart::facts() {
  DoctorSources sources{.config = options_.config, .view = *agent_->view(), .http = http_at_, .dns = dns_at_};
  sources.mesh = services_.get();
  const bool joined = services_ != nullptr && services_->steering() != nullptr;
  if (joined) {
    sources.server = server_;
    sources.pool = gossip_->fact();
    sources.link = options_.membership->describe_link();
  }
  agent::DoctorFacts facts = facts_from(sources, loop_.now());
  if (facts.dns) facts.dns->denied = api_.dns_denied();
  if (joined) {
    facts.clone = options_.membership->clones->fact();
    facts.lost_address = options_.membership->lost_address();
    if (facts.servers && is_unreached(gossip_.get(), server_))
      if (const auto source = other_source_towards(facts.servers->addresses, net::IpAddress::parse(options_.config.advertise)))
        facts.wrong_address = agent::WrongAddressFact{options_.config.advertise, source->to_string()};
    facts.discovery_errors = discovery_->errors();
  }
  return facts;
}

DoctorInput AgentPart::doctor_input() {
  DoctorInput input{.facts = facts(), .view = agent_->view()};
  if (services_ == nullptr) return input;
  input.data_plane = services_->data_plane().proxy.get();
  input.snapshot = services_->snapshot();
  if (services_->steering() == nullptr) return input;
  if (options_.read_config) input.files = FileCheck{options_.read_config, options_.config, options_.agent.node, server_};
  input.network = network_test(nullptr);
  if (input.facts.wrong_address) input.network.peers.clear();  // the tests would blame a firewall
  input.servers = &agent_->servers();
  input.containers = containers_->findings();
  if (host_reports_ != nullptr) input.facts.memory_kills = host_reports_->memory_kills();
  agent::doctor::append(input.facts.ingress, harm_checks_->gateway_findings());
  return input;
}

agent::doctor::ReachabilityTest AgentPart::network_test(const std::set<std::string>* hosts) {
  if (gossip_ == nullptr) return {};
  const gossip::Driver& driver = gossip_->driver();
  return {.seal = driver.seal(),
          .own_id = driver.self().id,
          .own_address = gossip::from_peer(driver.self().address),
          .bind = driver.local().ip,
          .peers = agent::doctor::select_peers(*agent_->view(), rng_, hosts)};
}

agent::HostParts AgentPart::api_calls() {
  const net::LoopCall call(api_.loop(), loop_);
  return {.examine = call.bind(doctor_, &Doctor::examine),
          .fire = call.bind(*this, &AgentPart::fire_event),
          .connections = call.bind(*this, &AgentPart::list_connections),
          .explain = call.bind(*this, &AgentPart::explain),
          .probe = call.bind(*this, &AgentPart::probe),
          .identify = call.bind(*this, &AgentPart::identify),
          .tap = call.bind(*this, &AgentPart::open_tap),
          .reload = options_.reload ? call.bind(*this, &AgentPart::reload) : agent::HostCall<agent::ReloadResult>(),
          .ready = call.bind(*this, &AgentPart::readiness),
          .drain_evidence = call.bind(*this, &AgentPart::watch_drain),
          .run_as = call.bind(*this, &AgentPart::run_as),
          .certify_person = call.bind(*this, &AgentPart::certify_person),
          .forward = call.bind(*this, &AgentPart::forward)};
}

void AgentPart::when_loaded(const std::string& service, UniqueFunction<void()> task) {
  if (services_ == nullptr) return task();
  services_->builder().load_service(service, std::move(task));
}

void AgentPart::probe(const model::ExplainQuestion& question, agent::ExamineDone done) {
  when_loaded(question.destination, [this, question, respond = std::move(done)]() mutable {
    doctor_.probe(question, [this, question, next = std::move(respond)](Result<model::Diagnosis> steps) mutable {
      if (steps.ok()) add_host_causes(question, steps->findings);
      next(std::move(steps));
    });
  });
}

// Alone, as `meshd dev` is, a host still tells itself.
void AgentPart::fire_event(gossip::UserEvent event, Done<gossip::UserEvent> done) {
  if (gossip_ == nullptr) {
    gossip::UserEvent heard = event;
    heard.ltime = static_cast<std::uint64_t>(to_millis(wall_now().time_since_epoch()));
    agent_->hear_event(heard);
  } else if (const Status fired = gossip_->fire(event); !fired.ok()) {
    return done(fired.error());
  }
  done(std::move(event));
}

void AgentPart::readiness(UniqueFunction<void(Status)> done) {
  done(check_ready(*agent_->view(), services_.get(), !is_unreached(gossip_.get(), server_), loop_.now() - opened_at_));
}

void AgentPart::list_connections(std::string source, std::string destination, bool waiting, Done<model::LiveConnections> done) {
  if (services_ == nullptr) return done(not_joined());
  services_->data_plane().proxy->list_connections({std::move(source), std::move(destination), waiting}, api_.loop().ref(), std::move(done));
}

void AgentPart::watch_drain(std::string target, UniqueFunction<void(model::DrainEvidence)> done) {
  auto examine = [this, id = std::move(target), respond = std::move(done)](std::vector<model::CallActivity> calls) mutable {
    if (agent_ == nullptr) return;
    if (options_.inherited_calls)
      for (model::CallActivity& inherited : options_.inherited_calls()) calls.push_back(std::move(inherited));
    if (drains_ == nullptr) drains_ = std::make_unique<agent::DrainWatch>(loop_);
    drains_->examine(*agent_->view(), id, std::move(calls), std::move(respond));
  };
  if (services_ == nullptr) return examine({});
  services_->data_plane().proxy->watch_calls(loop_.ref(), std::move(examine));
}

void AgentPart::certify_person(std::string name, std::string secret, UniqueFunction<void(Status)> done) {
  if (services_ == nullptr) return done(not_joined());
  services_->people()->obtain(name, secret, std::move(done));
}

void AgentPart::forward(proxy::ForwardedClient client) {
  if (services_ != nullptr) services_->data_plane().proxy->forward(std::move(client));
}

void AgentPart::open_tap(model::TapFilter filter, Done<std::unique_ptr<proxy::Taps::Tap>> done) {
  if (services_ == nullptr) return done(not_joined());
  done(services_->data_plane().proxy->taps()->open(std::move(filter)));
}

void AgentPart::explain(const model::ExplainQuestion& question, agent::ExamineDone done) {
  when_loaded(question.destination, [this, question, respond = std::move(done)]() mutable {
    if (services_ == nullptr) return respond(not_joined());
    if (services_->snapshot() == nullptr) return respond(no_catalog());
    Result<model::Diagnosis> steps = proxy::explain(*services_->snapshot(), question);
    if (steps.ok()) add_host_causes(question, steps->findings);
    if (steps.ok() && options_.config.library_mode.enabled.value_or(false) && agent::check_library_mode(agent_->view()->local, question.source).ok())
      for (model::Finding& finding : agent::xds::explain(*services_->snapshot(), question.source, question.destination)) steps->findings.push_back(std::move(finding));
    respond(std::move(steps));
  });
}

void AgentPart::add_host_causes(const model::ExplainQuestion& question, agent::doctor::Findings& steps) const {
  if (services_ == nullptr || services_->snapshot() == nullptr) return;
  const agent::AgentViewPtr view = agent_->view();
  agent::doctor::RegistrationFacts facts{*view, *services_->snapshot(), services_->keeper().certificates(), {}};
  const auto& allowed = options_.agent.services_allowed;
  for (const model::ServiceDefinition& service : options_.config.services)
    if (!allowed.empty() && !model::service_allowed(allowed, service.name)) facts.forbidden.push_back(model::fold_name(service.name));
  const agent::doctor::Findings library = library_findings(*services_, question.source);
  steps.insert(steps.begin(), library.begin(), library.end());
  agent::doctor::explain_absent_services(facts, question, steps);
  agent::doctor::append(steps, agent::doctor::older_udp_path_findings(view->catalog, question.source, question.destination));
  if (containers_ != nullptr) containers_->explain(question, steps);
}

void AgentPart::identify(uid_t uid, std::optional<std::uint64_t> cgroup, Done<model::ProcessIdentity> done) {
  if (services_ == nullptr) return done(not_joined());
  if (services_->snapshot() == nullptr) return done(no_catalog());
  done(services_->data_plane().identify(*services_->snapshot(), {.uid = uid, .cgroup = cgroup}));
}

void AgentPart::run_as(const std::string& service, std::optional<std::uint64_t> cgroup, Done<model::RunOrigin> done) {
  if (services_ == nullptr) return done(not_joined());
  if (services_->snapshot() == nullptr) return done(no_catalog());
  services_->confirm_run(service, cgroup, std::move(done));
}

// The good-bye goes first, and takes as long as gossip needs to spread it: nobody who still sends here is refused.
void AgentPart::drain(MonoTime deadline, UniqueFunction<void()> on_drained) {
  if (services_ == nullptr) return loop_.defer(std::move(on_drained));
  gossip_->leave([this, deadline, on_drained = std::move(on_drained)]() mutable { services_->drain(deadline, std::move(on_drained)); });
}

void AgentPart::hand_over(MonoTime deadline, UniqueFunction<void(std::vector<proxy::HandedConnection>)> done) {
  if (services_ == nullptr) return loop_.defer([done = std::move(done)]() mutable { done({}); });
  services_->hand_over(deadline, std::move(done));
}

// The first views come from the agent's constructor, before there is an API to show them.
void AgentPart::on_view(agent::AgentViewPtr view) {
  if (!api_open_) return;
  const bool serves =
      view->replica_ready && !view->leader.empty() && view->catalog.node(options_.agent.node.id) != nullptr;
  if (services_ != nullptr) services_->update(view);
  if (host_reports_ != nullptr) host_reports_->on_view(*view);
  if (gossip_ != nullptr) gossip_->update(view);
  if (gossip_keys_ != nullptr) gossip_keys_->update(*view);
  if (const model::Node* self = view->catalog.node(options_.agent.node.id); self != nullptr && options_.membership)
    options_.membership->clones->catalog_has(self->address);
  if (discovery_ != nullptr) discovery_->set_connected(view->connected && !view->leader.empty());
  api_.publish(std::move(view));
  if (!serves || !on_serving_) return;
  auto tell = std::exchange(on_serving_, {});
  tell();
}

void AgentPart::stop() {
  host_reports_.reset();
  harm_checks_.reset();
  path_checks_.reset();
  drains_.reset();
  containers_.reset();
  services_.reset();  // before the sockets that it has handed over
  gossip_keys_.reset();
  discovery_.reset();
  gossip_.reset();
  api_.stop();
  agent_.reset();
  channel_.reset();
}

}  // namespace mesh::daemon
