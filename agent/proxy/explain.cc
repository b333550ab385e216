#include "agent/proxy/explain.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "agent/proxy/balancing/instance_route.h"
#include "agent/proxy/explain_instance.h"
#include "agent/proxy/http/filters/filter.h"
#include "agent/proxy/http/filters/policy.h"
#include "base/text/message_decoder.h"
#include "base/text/shell.h"
#include "base/text/time_text.h"
#include "model/acl/chain_guard.h"
#include "model/plan/default_host.h"
#include "model/routing/route_text.h"
#include "model/routing/routed_path.h"
#include "model/telemetry/checks.h"
#include "net/tls/identity.h"

namespace mesh::proxy {

using model::Finding;
using model::FindingLevel;

namespace {

constexpr std::size_t kInstancesTold = 20;  // of a port
constexpr std::string_view kExportFix = "check that the peer runs the service and exports it to this cluster";

using Parts = std::vector<std::string>;
std::string joined(const Parts& parts) { return fmt::format("{}", fmt::join(parts, "; ")); }

std::string retry_conditions(const model::ServiceHttp& http) {
  std::vector<std::uint32_t> statuses;
  std::vector<std::uint32_t> grpc_statuses;
  for (const std::uint32_t status : http.retry_on) (status < 100 ? grpc_statuses : statuses).push_back(status);
  std::string text = "a connection failure";
  if (!statuses.empty()) text += fmt::format(" or status {}", fmt::join(statuses, ", "));
  if (!grpc_statuses.empty()) text += fmt::format(" or gRPC status {}", fmt::join(grpc_statuses, ", "));
  return text;
}

// Which processes are the service, and which clients from outside call as it; empty: none.
std::string processes_of(const ProxySnapshot& snapshot, const std::string& service) {
  Parts who;
  for (const ServiceBind& bind : *snapshot.binds)
    if (bind.ingress != nullptr && bind.owner == service) who.push_back(fmt::format("any external client that connects to {}", bind.at.to_string()));
  for (const ServiceBind& bind : *snapshot.binds)
    if (bind.calls_as_owner && bind.owner == service) who.push_back("any client of " + bind.at.to_string());
  for (const ServiceBind& bind : *snapshot.containers)
    if (bind.owner == service && bind.to.service.empty() && bind.exposed_port == 0 && !bind.any_port)  // one bind per container or sidecar
      who.push_back("any process in " + bind.container);
  for (const ProcessRule& rule : snapshot.processes->rules())
    if (rule.service == service) who.push_back(describe(rule));
  return joined(who);
}

std::string describe_direct_port(std::string_view where) {
  return fmt::format("accepts mutual TLS from this cluster {}; policy and limits apply, routes and retries do not", where);
}

ProxiedRequest request_of(const model::ExplainQuestion& question) {
  net::HttpRequest head{net::method_of(question.method), question.method, question.path};
  for (const auto& [name, value] : question.headers) head.headers.add(name, value);
  return ProxiedRequest(std::move(head));
}

// Null unless the destination is GATEWAY:PORT, and this host serves it.
const ServiceBind* find_gateway_listener(const ProxySnapshot& snapshot, const std::string& destination) {
  if (!model::is_gateway_listener(destination)) return nullptr;
  const auto found = std::ranges::find_if(*snapshot.binds, [&](const ServiceBind& bind) { return bind.ingress != nullptr && bind.to.service == destination; });
  return found == snapshot.binds->end() ? nullptr : &*found;
}

// A gateway's client has an address reserved for documentation (RFC 5737), and is not a trusted proxy.
HttpOrigin explained_origin(const CallerName& caller, const ServiceName& called, const ServiceBind* listener) {
  constexpr net::IpAddress kOutsideClient = net::IpAddress::v4(0xc0000201);
  HttpOrigin from{Direction::Outbound, caller, called, {}, net::Endpoint(listener != nullptr ? kOutsideClient : net::IpAddress::loopback(), 0)};
  if (listener != nullptr) from.outsider = std::make_shared<const Outsider>(Outsider{.tls = !listener->ingress->certificates.empty()});
  return from;
}

// Those that tell a client what to do next, as "; name: value".
std::string telling_headers(const net::HttpHeaders& headers) {
  std::string text;
  for (const auto& [name, value] : headers.fields())
    if (name == "location" || name == "allow" || name == "www-authenticate" || name.starts_with("access-control-")) text += fmt::format("; {}: {}", name, value);
  return text;
}

// The decisions of a destination's host on one request.
struct Delivery {
  std::string service;
  ProxiedRequest request;
  model::Decision decision{};
  Verdict rejection{};  // other than by intentions
  std::string limit_path{};
};

// Stands for any instance of the service. The filters find its settings in the snapshot.
LocalInstance typical_instance(const ProxySnapshot& snapshot, const std::string& service) {
  LocalInstance out{.id = {}, .service = service, .dial = {}, .main_port = {}, .has_request_limits = true, .has_authorizer = true, .has_filters = true};
  if (const auto known = find_endpoints(snapshot, service)) out.limits = known->inbound_limits;
  for (const auto& [id, local] : *snapshot.instances)
    if (local.service == service) out.limits = local.limits;
  return out;
}

Delivery deliver(const ProxySnapshot& snapshot, const HttpOrigin& from, const std::string& service, const ProxiedRequest& sent) {
  Delivery out{service, sent};
  ProxiedRequest& request = out.request;
  request.api = nullptr;  // shared with `sent`
  const ServiceName name = ServiceName::parse(service);
  const LocalInstance instance = typical_instance(snapshot, service);
  RequestAccess access;
  FilterChain unused;
  std::optional<model::Decision> decision;
  const DestinationFacts facts{name, &instance, access, nullptr, &decision};
  out.rejection = run_filters(FilterPhase::Destination, {snapshot, from, request, &unused, nullptr, nullptr, nullptr, &facts});
  if (decision) out.decision = *decision;
  if (decision && !decision->allowed && !decision->token) out.rejection.reset();
  out.limit_path = rate_limit_path(snapshot, service, request).value_or(std::string(request.best_path()));
  return out;
}

class Explanation {
 public:
  Explanation(const ProxySnapshot& snapshot, const model::ExplainQuestion& question)
      : snapshot_(snapshot), question_(question), source_(question.source), destination_(question.destination),
        caller_(CallerName::parse(source_)), called_(ServiceName::parse(destination_)), method_(question.method) {
    out_.node = snapshot.node_name;
  }

  model::Diagnosis take() {
    if (caller_.is_remote()) {
      remote_caller();
      return std::move(out_);
    }
    caller();
    if (!site(called_) || !(names_listener() ? listener() : address()) || !loaded(destination_)) return std::move(out_);
    protocol();
    if (const auto known = find_endpoints(snapshot_, destination_); known != nullptr && !known->direct.empty())
      add(FindingLevel::Ok, "capture", destination_, describe_direct_addresses(*known));
    const std::vector<model::RouteTarget> targets = routes();
    for (const model::RouteTarget& target : targets) instances(target);
    std::set<std::string> services;
    for (const model::RouteTarget& target : targets)
      if (const ServiceName service(target.key()); services.insert(service).second) policy(service);
    return std::move(out_);
  }

  std::vector<model::RouteTarget> take_targets() {
    protocol();
    return routes();
  }

 private:
  void add(FindingLevel level, model::CheckName check, std::string where, std::string what, std::string fix = {}) {
    out_.findings.push_back({level, check, std::move(where), std::move(what), std::move(fix)});
    Finding& step = out_.findings.back();
    if (check == "policy") step.subject = policy_pair_;
    if (check == "response") step.subject.service = step.where;
    if (step.where == route_) step.subject.route = route_;
  }

  [[nodiscard]] bool runs_here(const std::string& service) const {
    return std::any_of(snapshot_.instances->begin(), snapshot_.instances->end(), [&](const auto& entry) { return entry.second.service == service; });
  }

  [[nodiscard]] FindingLevel level_if_missing(const std::string& service) const {
    return service == destination_ || first_choices_.contains(service) ? FindingLevel::Error : FindingLevel::Warning;
  }

  // False if the service is in a site that is not trusted.
  bool site(const ServiceName& service) {
    const std::string alias(service.peer());
    if (alias.empty()) return true;
    const RemoteSite* found = snapshot_.sites->of(service);
    if (!sites_.insert(alias).second) return found != nullptr;
    if (found == nullptr)
      add(level_if_missing(service), "peer", alias, "is not an established peer", "meshctl peer list");
    else if (!found->reachable && found->route == nullptr && !before_last_.contains(service))
      add(FindingLevel::Warning, "peer", alias,
          "its hosts are dialed directly, but no mesh gateway has a link to it, so its instances may be "
          "stale",
          "meshctl peer show " + alias);
    else if (!found->reachable)
      add(!any_target_serves_ ? FindingLevel::Error : FindingLevel::Warning, "peer", alias,
          "no mesh gateway has a link to it, so it is tried only if it is the last target",
          "meshctl peer show " + alias);
    else if (!found->import_error.empty())
      add(FindingLevel::Warning, "peer", alias, "its imports may be stale or missing: " + found->import_error,
          "meshctl peer show " + alias);
    else
      add(FindingLevel::Ok, "peer", alias, found->route != nullptr ? "is reached through the mesh gateways" : "its hosts are dialed directly");
    return found != nullptr;
  }

  // The caller's site applies its own routes, so only this site's policy can be explained.
  void remote_caller() {
    const std::string alias(caller_.peer());
    if (snapshot_.sites->of(caller_) == nullptr) return add(FindingLevel::Error, "peer", alias, "is not an established peer", "meshctl peer list");
    add(FindingLevel::Ok, "caller", source_, fmt::format("is in peer {}; run explain there to check its routes", alias));
    if (called_.is_remote()) return add(FindingLevel::Error, "export", destination_, "an imported service cannot be exported", "peer the two sites with each other");
    if (!snapshot_.rules->exports_to(source_, destination_))
      return add(FindingLevel::Error, "export", destination_, "is not exported to " + alias, fmt::format("meshctl peer export {} {}", alias, destination_));
    add(FindingLevel::Ok, "export", destination_, "is exported to " + alias);
    first_choices_.insert(destination_);
    protocol();
    const auto chain = find_chain(snapshot_, destination_);
    const bool stays = chain != nullptr && !chain->targets().empty() && chain->targets().front().key().text() == destination_;
    if (!method_.empty()) deliveries_.push_back(deliver(snapshot_, from_, destination_, request_));
    instances(stays ? chain->targets().front() : model::RouteTarget{destination_});  // the default subset
    policy(called_);
  }

  void person() {
    if (model::is_group_source(source_)) add(FindingLevel::Ok, "caller", source_, "stands for a member whom no other rule names");
    else if (source_ == model::kAnyPerson) add(FindingLevel::Ok, "caller", source_, "stands for a person whom no other rule names");
    else if (snapshot_.people->has_person(source_)) add(FindingLevel::Ok, "caller", source_, "is signed in");
    else if (*snapshot_.people == model::SignedIn())  // logins are tracked only while a host is enabled
      add(FindingLevel::Warning, "caller", source_, "cannot connect, because no forwarding host is enabled", "meshctl people enable HOST");
    else add(FindingLevel::Warning, "caller", source_, "is not signed in, and cannot connect until then", "have them run 'meshctl login', or check the name with 'meshctl people list'");
  }

  void caller() {
    if (model::is_principal_source(source_)) return person();
    if (source_ == model::node_source(snapshot_.node_name)) {
      add(FindingLevel::Ok, "caller", source_, "processes on this host that belong to no service");
    } else if (caller_.is_local_node() || !runs_here(source_)) {
      return add(FindingLevel::Ok, "caller", source_, "is not on this host; run explain on its host to check how its processes are identified");
    } else {
      processes();
    }
    if (identity_for(snapshot_, caller_) != nullptr) return;
    add(FindingLevel::Error, "certificate", source_, "no certificate has been issued, so it cannot call other hosts (NO_IDENTITY)",
        "see the agent's log; its join token must allow the service");
  }

  // Who may act as the source.
  void processes() {
    const std::string who = processes_of(snapshot_, source_);
    if (!who.empty()) return add(FindingLevel::Ok, "caller", source_, "is " + who);
    add(FindingLevel::Warning, "caller", source_, fmt::format("no process on this host is identified as this service; its processes call as {}", model::node_source(snapshot_.node_name)),
        fmt::format("set process.user or process.unit in the definition of {}", source_));
  }

  // "db.mesh" is db, and "db.east.mesh" is peer/east/db if east is a peer.
  [[nodiscard]] std::string dialed_service(std::size_t name_end) const {
    std::string name = destination_.substr(0, name_end);
    for (std::size_t dot = name_end; dot != std::string::npos;) {
      const std::size_t label = dot + 1;
      dot = destination_.find_first_of(".:", label);
      const ServiceName key(model::RouteTarget{name, {}, destination_.substr(label, dot - label)}.key());
      if (snapshot_.sites->of(key) != nullptr) return key.text();
    }
    return name;
  }

  // An ingress or upstream listener names its service, so its clients need no mesh address.
  [[nodiscard]] bool has_listener() const {
    return std::ranges::any_of(*snapshot_.binds, [this](const ServiceBind& bind) {
      if (bind.owner != source_) return false;
      if (bind.to.service == destination_) return true;
      const auto is_destination = [this](const auto& name) { return name.second == destination_; };
      return bind.ingress != nullptr && (bind.ingress->by_entry || std::ranges::any_of(bind.ingress->names, is_destination));
    });
  }

  // "db:80" is usually a service's name with a needless port.
  [[nodiscard]] bool names_listener() const { return listener_ != nullptr || destination_.starts_with(source_ + ':'); }

  bool listener() {
    if (listener_ == nullptr)
      add(FindingLevel::Error, "listener", destination_, "is not an HTTP listener of a gateway on this host",
          fmt::format("check the port with 'meshctl routes show {}', and pass a host of the gateway as --node", destination_));
    else if (listener_->owner != source_)
      add(FindingLevel::Error, "listener", destination_, "its clients call as " + listener_->owner, fmt::format("use the source {}", listener_->owner));
    else
      open_listener();
    if (const std::string limits = listener_ != nullptr ? describe(listener_->ingress->client_limits) : std::string(); !limits.empty() && listener_->owner == source_)
      add(FindingLevel::Ok, "listener", destination_, "allows each client address " + limits);
    return listener_ != nullptr && listener_->owner == source_;
  }

  // The routes are explained even without a certificate, so that is not a finding of "listener".
  void open_listener() {
    std::map<std::string, bool> served;  // by host pattern
    for (const IngressCertificate& one : listener_->ingress->certificates)
      served[model::fold_name(one.host)] |= one.identity != nullptr && (!one.acme || one.identity->leaf().not_after >= wall_now());
    const bool accepts = served.empty() || std::ranges::any_of(served, [](const auto& host) { return host.second; });
    if (accepts)
      add(FindingLevel::Ok, "listener", destination_, fmt::format("accepts {} from external clients at {}", from_.outsider->tls ? "HTTPS" : "HTTP", listener_->at.to_string()));
    const std::string_view requested = request_.head.headers.get("host").value_or("");
    for (const auto& [host, usable] : served) {
      if (usable) continue;
      add(!accepts || model::same_name(host, model::host_name(requested)) ? FindingLevel::Error : FindingLevel::Warning, "certificate", destination_,
          fmt::format("has no usable certificate{}{}, so TLS handshakes fail", host.empty() ? "" : " for ", host), "see 'meshctl https list' and the agent's log");
    }
  }

  bool udp_addresses() {
    const auto known = find_endpoints(snapshot_, destination_);
    if (known == nullptr) return false;
    for (const auto& [port, all] : known->udp_ports) add(FindingLevel::Ok, "address", destination_, fmt::format("its mesh address routes datagrams to port {}", port));
    return !known->udp_ports.empty();
  }

  // False: the destination is no service's name, and nothing more can be said.
  bool address() {
    std::map<std::string, std::string> at;  // by port name
    for (const auto& [address, route] : *snapshot_.routes) {
      if (route.service == destination_) at[route.port] = address.to_string();
    }
    for (const auto& [port, address] : at) add(FindingLevel::Ok, "address", address, port.empty() ? "routes to the service" : fmt::format("routes to port {}", port));
    if (udp_addresses() || !at.empty()) return true;
    const std::string_view reason = enum_text(has_listener() ? model::ReasonCode::NoHealthyInstance : model::ReasonCode::NoRoute);
    if (called_.is_remote()) {
      add(FindingLevel::Error, "address", destination_, fmt::format("is not imported ({})", reason), std::string(kExportFix));
      return false;
    }
    const std::size_t name_end = destination_.find_first_of(".:");
    const bool dialled = name_end != std::string::npos && find_endpoints(snapshot_, destination_) == nullptr;
    add(FindingLevel::Error, "address", destination_, fmt::format("has no mesh address ({})", reason),
        model::is_ip(destination_.substr(0, destination_.find(':'))) ? std::string("name the service instead of its address") :
        dialled ? fmt::format("use the service name, without a domain or port: {}", dialed_service(name_end)) : "register the service, or check its name with 'meshctl services list'");
    return !dialled;
  }

  bool loaded(const std::string& service) {
    if (is_loaded(snapshot_, service)) return true;
    add(level_if_missing(service), "instances", service, "this agent has not loaded its instances (SERVICE_NOT_LOADED)",
        "check the connection to the servers with 'meshctl doctor'; declare the service as an upstream to keep it loaded");
    return false;
  }

  // A request to a service that speaks no HTTP is bytes of a connection.
  void protocol() {
    const auto known = find_endpoints(snapshot_, destination_);
    if (method_.empty() || known == nullptr || known->ports.empty() || !known->http_ports.empty()) return;
    add(FindingLevel::Warning, "protocol", destination_, "uses tcp, so HTTP routes and permissions do not apply; the results below are for a connection",
        "set protocol: http in the definition of each instance, or in service-defaults");
    method_.clear();
  }

  // Shares of a split often have the same outcome.
  void drop_repeated_finding() {
    if (std::ranges::count(out_.findings, out_.findings.back()) > 1) out_.findings.pop_back();
  }

  void responds(FindingLevel level, const std::string& service, const EndReport& report) {
    const std::string why = report.reason == model::ReasonCode::Connected ? "" : fmt::format(" ({}): {}", enum_text(report.reason), report.text);
    net::HttpResponse response = local_response(report);
    if (const auto login = report.reason == model::ReasonCode::LoginRequired ? response.headers.get("location") : std::nullopt)
      response.headers.set("location", model::target_path(*login));  // its query is random
    add(level, "response", service, fmt::format("{} gets status {} from the proxy{}{}", question_.path, response.status, why, telling_headers(response.headers)));
  }

  // REQUIRES the route's finding.
  [[nodiscard]] std::string latest_route() const {
    return std::find_if(out_.findings.rbegin(), out_.findings.rend(), [](const Finding& step) { return step.check == "routes"; })->where;
  }

  void contract(const ApiCall& call, const std::string& where) {
    const std::string operation = call.operation.empty() ? "no operation" : "operation " + call.operation;
    add(call.invalid ? FindingLevel::Warning : FindingLevel::Ok, "openapi", where,
        fmt::format("{} of {}: {}", operation, call.api, call.invalid ? "invalid: " + call.violation : "the path and parameters are valid"));
    drop_repeated_finding();
  }

  // Runs the filters of the caller's host, and then delivers the request to each target.
  // False if a filter responds. After reporting a login, it continues as if the user had completed that.
  bool send_by(const model::RouteWay* way, bool logged_out = true) {
    ProxiedRequest request = request_;
    if (!logged_out) request.login = nullptr;
    FilterChain unused;
    Verdict verdict = run_filters(FilterPhase::Route, {snapshot_, from_, request, &unused, way});
    const ServiceSettings settings = service_settings(snapshot_, from_, way, request.head);
    if (!verdict) verdict = run_filters(FilterPhase::Service, {snapshot_, from_, request, &unused, way, &settings});
    if (verdict && verdict->reason == model::ReasonCode::LoginRequired && logged_out) {
      responds(FindingLevel::Warning, destination_, *verdict);
      drop_repeated_finding();
      return send_by(way, false);
    }
    if (request.api && !request.api->api.empty()) contract(*request.api, latest_route());
    if (verdict) {
      const bool failed = verdict->reason != model::ReasonCode::Connected;
      const bool is_direct = way != nullptr && way->acts && answers_itself(*way->acts) && telling_headers(local_response(*verdict).headers).empty();
      if (!failed && is_direct) return false;  // the route's finding says so
      responds(failed ? FindingLevel::Error : FindingLevel::Ok, destination_, *verdict);
      drop_repeated_finding();
      return false;
    }
    if (way == nullptr) deliveries_.push_back(deliver(snapshot_, from_, destination_, request));
    else for (const model::RouteTarget& target : way->targets) deliveries_.push_back(deliver(snapshot_, from_, target.key().text(), request));
    return true;
  }

  [[nodiscard]] model::RouteTarget with_peer_default(const model::RouteTarget& target) const {
    const auto known = find_endpoints(snapshot_, target.text());
    return known != nullptr && known->default_target != nullptr ? *known->default_target : target;
  }

  // Attempts::next() tries the last target even without a link, and a direct connection needs none.
  [[nodiscard]] bool can_serve(const model::RouteTarget& target, bool last) const {
    const RemoteSite* remote = snapshot_.sites->of(ServiceName(target.key()));
    const auto known = find_endpoints(snapshot_, with_peer_default(target).text());
    if (known == nullptr) return false;
    if (remote != nullptr && !remote->reachable && (!last || remote->route != nullptr)) return false;
    const auto is_usable = [](const auto& port) { return std::ranges::any_of(port.second, &MeshEndpoint::usable); };
    return std::ranges::any_of(known->ports, is_usable) || std::ranges::any_of(known->udp_ports, is_usable);
  }

  // While a peer takes the traffic, problems of the targets before it do not fail a call.
  void choose_among(const std::vector<model::RouteTarget>& targets) {
    auto chosen = std::ranges::find_if(
        targets, [&](const auto& target) { return can_serve(target, &target == &targets.back()); });
    any_target_serves_ = any_target_serves_ || chosen != targets.end();
    for (std::size_t i = 0; i + 1 < targets.size(); ++i) before_last_.insert(targets[i].key().text());
    if (chosen == targets.end() || chosen->datacenter.empty()) chosen = targets.begin();
    first_choices_.insert(chosen->key().text());
    for (auto skipped = targets.begin(); skipped != chosen; ++skipped) failed_over_.insert(with_peer_default(*skipped).text());
  }

  [[nodiscard]] FindingLevel level_if_down(const std::string& target) const {
    return failed_over_.contains(target) ? FindingLevel::Warning : FindingLevel::Error;
  }

  std::vector<model::RouteTarget> routes() {
    std::vector<model::RouteTarget> out;
    for (const model::RouteTarget& named : chain_targets()) {
      model::RouteTarget target = with_peer_default(named);
      if (target != named) add(FindingLevel::Ok, "routes", named.text(), fmt::format("goes to {}, the peer's default subset", target.subset));
      if (std::ranges::count(out, target) == 0) out.push_back(std::move(target));
    }
    return out;
  }

  // False if the request needs a Host header, and the listener has no default.
  bool choose_host(const model::RouteChain& chain) {
    if (method_.empty() || request_.head.headers.get("host")) return true;
    const auto host = model::default_host(chain);
    if (!host.ok()) {
      add(FindingLevel::Error, "listener", destination_, host.error().message, "list the host names: meshctl routes show " + destination_);
    } else if (!host->empty()) {
      request_.head.headers.add("host", *host);
      add(FindingLevel::Ok, "listener", destination_, fmt::format("assuming Host: {}", *host));
    }
    return host.ok();
  }

  // Null unless the source is a gateway, and has an ingress to the destination on this host.
  [[nodiscard]] const model::GuardedChain* guarded_chain() const {
    const auto is_destination = [this](const auto& name) { return name.second == destination_; };
    for (const ServiceBind& bind : *snapshot_.binds)
      if (bind.ingress != nullptr && bind.owner == source_ && (bind.to.service == destination_ || std::ranges::any_of(bind.ingress->names, is_destination)))
        return find_guarded_chain(snapshot_, source_, destination_);
    return nullptr;
  }

  // To whom it goes, by all that is written of the service; each target once.
  std::vector<model::RouteTarget> chain_targets() {
    auto chain = find_chain(snapshot_, destination_);
    const model::GuardedChain* guarded = guarded_chain();
    if (chain != nullptr && !choose_host(*chain)) return {};
    if (const auto last = method_.empty() ? std::nullopt : prepare_outbound(from_, request_.head)) {
      add(FindingLevel::Ok, "response", destination_, fmt::format("{} gets status {} from the proxy, because Max-Forwards is 0", question_.path, last->status));
      return {};
    }
    if (from_.outsider != nullptr) prepare_ingress(snapshot_, from_, request_);
    if (chain == nullptr) first_choices_.insert(destination_);
    if (chain == nullptr && !method_.empty() && !send_by(nullptr)) return {};
    if (chain == nullptr) return {model::RouteTarget{std::string(called_.name()), {}, std::string(called_.peer())}};
    const auto known = find_endpoints(snapshot_, destination_);
    std::vector<model::RouteTarget> out;
    if (method_.empty() && listener_ != nullptr) {
      for (const model::RouteChain::Site& site : chain->sites())
        for (const model::RouteChain::Rule& rule : site.chain->rules()) rule_targets(rule, out, site.host);
      return out;
    }
    const bool is_opaque = known == nullptr || known->http_ports.empty();
    if (is_opaque && guarded != nullptr && !guarded->tcp_refusal.empty()) {
      add(FindingLevel::Error, "routes", destination_, "blocked by the gateway: " + guarded->tcp_refusal, std::string(model::kWithheldChainFix));
      return out;
    }
    if (method_.empty() && is_opaque) {
      out = chain->targets();
      choose_among(out);
      if (out.size() > 1 || out.front() != model::RouteTarget{destination_}) add(FindingLevel::Ok, "routes", destination_, "goes to " + describe(out));
      return out;
    }
    if (guarded != nullptr && guarded->http) chain = guarded->http;
    if (method_.empty()) {
      for (const model::RouteChain::Rule& rule : chain->rules())
        if (rule.is_for(source_)) rule_targets(rule, out);
      return out;
    }
    const model::HttpFacts facts = request_.facts(source_);
    const model::RouteChain& for_host = chain->site_for(facts);
    const model::RouteChain::Rule& rule = for_host.rule_for(facts);
    const auto path = model::routed_path(for_host, *rule.shares.front().way, facts);
    if (!path.ok()) {
      add(FindingLevel::Error, "routes", destination_, fmt::format("{} is rejected (NO_ROUTE): {}", question_.path, path.error().message));
      return out;
    }
    rule_targets(rule, out);
    if (*path) request_.set_path(**path);
    for (const model::RouteChain::Share& share : rule.shares) send_by(share.way.get());
    return out;
  }

  void rule_targets(const model::RouteChain::Rule& rule, std::vector<model::RouteTarget>& out, const std::string& host = {}) {
    const std::string where = fmt::format("{} {}{}{}", destination_, describe_match(rule), host.empty() ? "" : " at ", host);
    route_ = where;
    add(FindingLevel::Ok, "routes", where, describe_ways(rule));
    if (answers_itself(rule.route->destination)) return filters(rule, where);
    for (const model::RouteChain::Share& share : rule.shares) {
      canary(*share.way);
      choose_among(share.way->targets);
      for (const model::RouteTarget& target : share.way->targets)
        if (std::find(out.begin(), out.end(), target) == out.end()) out.push_back(target);
    }
    const model::RouteWay& way = *rule.shares.front().way;
    if (way.http) requests("this route (overrides the service)", *way.http);
    filters(rule, where);
  }

  // Each service of a gateway's rule may have different ones.
  void filters(const model::RouteChain::Rule& rule, const std::string& where) {
    for (const model::RouteChain::Share& share : rule.shares) {
      for (Finding& one : explain_filters(*share.way, destination_)) {
        add(one.level, one.check, where, std::move(one.what), std::move(one.fix));
        drop_repeated_finding();
      }
    }
  }

  void canary(const model::RouteWay& way) {
    for (const model::CanaryPart& part : way.canaries)
      if (part.is_canary) add(FindingLevel::Ok, "canary", way.targets.front().text(), fmt::format("its weight is adjusted automatically; see meshctl config show service-splitter {}", part.splitter->name));
  }

  void instances(const model::RouteTarget& target) {
    const std::string name = target.text();
    const auto known = find_endpoints(snapshot_, name);
    const ServiceName service(target.key());
    if (!site(service) || !loaded(service)) return;
    const bool has_none = known == nullptr || (known->ports.empty() && known->udp_ports.empty());
    if (service.is_remote() && has_none) {
      const bool in_subset = !target.subset.empty() && find_endpoints(snapshot_, service) != nullptr;
      return add(level_if_missing(service), "instances", name, "has no imported instances (NO_HEALTHY_INSTANCE)",
                 in_subset ? fmt::format("check the subsets and default_subset in the peer: meshctl config show service-resolver {}", target.service) : std::string(kExportFix));
    }
    if (has_none) {
      add(level_if_down(name), "instances", name, "has no instances (NO_HEALTHY_INSTANCE)",
          target.subset.empty() ? "register and start an instance" : fmt::format("check the subset's filter: meshctl config show service-resolver {}", target.service));
      out_.findings.back().cause = cause_name(ErrorCause::NoInstances);
      return;
    }
    for (const auto& [port, all] : known->ports)
      if (!port.empty() || known->ports.size() == 1) port_instances(service, name, port, all);  // "": the main ones once more
    const std::vector<MeshEndpoint>* listed = known->ports.contains("") ? &known->ports.at("") : nullptr;
    for (const auto& [port, all] : known->udp_ports)
      if (const auto* before = std::exchange(listed, &all); before == nullptr || !std::ranges::equal(all, *before, {}, hash_of, hash_of))
        port_instances(service, name, port, all);
    if (listener_ != nullptr && !known->http_ports.contains(""))
      add(level_if_missing(service), "protocol", name, "has instances that use tcp, which reject the gateway's requests with 503 (PORT_UNKNOWN)",
          "set protocol: http in the definition of each instance, or in service-defaults");
    if (known->balancer != model::Balancer::Default) balancing(name, *known);
    direct_listeners(service);
    if (known->http) requests(service, *known->http);
    rate_limits(service, !known->http_ports.empty());
    inbound_limits(service, known->inbound_limits);
    authorizer(service);
    defaults_filters(service, !known->http_ports.empty());
  }

  void balancing(const std::string& name, const ServiceEndpoints& known) {
    const bool hashes = known.balancer == model::Balancer::RingHash || known.balancer == model::Balancer::Maglev;
    const auto chain = find_chain(snapshot_, destination_);
    const bool by_source = chain != nullptr && std::ranges::any_of(chain->connections_sticky_by(), &model::HashPolicy::source_ip);
    if (hashes && known.http_ports.empty() && !by_source)
      return add(FindingLevel::Warning, "balancing", name, fmt::format("policy {} has nothing to hash in a TCP connection, so the default policy applies", enum_text(known.balancer)),
                 "add a hash policy with source_ip, or declare an HTTP protocol");
    add(FindingLevel::Ok, "balancing", name, fmt::format("instances are selected by the policy {}", enum_text(known.balancer)));
  }

  void defaults_filters(const std::string& service, bool speaks_http) {
    const auto* way = snapshot_.service_filters->find(service);
    if (way == nullptr) return;
    for (Finding& one : explain_filters(**way, service)) add(one.level, one.check, service, std::move(one.what), std::move(one.fix));
    if (!speaks_http && restricts_requests(*(*way)->acts))
      add(level_if_missing(service), "protocol", service, "its MaxRequestBytes or OpenAPI requires HTTP, so connections are rejected (PORT_UNKNOWN)",
          "set protocol: http in the definition of each instance, or in service-defaults");
  }

  // Those of this host's instances.
  void direct_listeners(const ServiceName& service) {
    for (const auto* binds : {snapshot_.binds.get(), snapshot_.containers.get()}) {
      for (const ServiceBind& bind : *binds) {
        const LocalInstance* instance = bind.instance.empty() ? nullptr : find_instance(snapshot_, bind.instance, service.text());
        if (instance == nullptr) continue;
        const std::string where = bind.container.empty() ? "at " + bind.at.to_string() : "in " + bind.container;
        if (bind.exposed_port == 0)
          add(FindingLevel::Ok, "direct port", instance->id, describe_direct_port(where));
        for (const ExposedPath& exposed : instance->exposed)
          if (exposed.listener_port == bind.exposed_port)
            add(FindingLevel::Ok, "exposed path", instance->id, fmt::format("{} is open to any client {}, without a certificate or intentions", exposed.path, where));
      }
    }
  }

  // The sidecars of other hosts' instances are unknown here.
  void inbound_limits(const ServiceName& service, const model::InboundLimits& common) {
    if (common != model::InboundLimits{}) add(FindingLevel::Ok, "limits", service, "each instance, unless its sidecar overrides this: " + describe(common));
    for (const auto& [id, instance] : *snapshot_.instances)
      if (instance.service == service.text() && instance.limits != common)
        add(FindingLevel::Ok, "limits", id, "from its sidecar: " + (instance.limits == model::InboundLimits{} ? "none" : describe(instance.limits)));
    if (const Duration timeout = connect_timeout(snapshot_, caller_, service); timeout != Duration{})
      add(FindingLevel::Ok, "limits", service, fmt::format("connecting to another host takes at most {}", format_duration(timeout)));
  }

  void rate_limits(const std::string& service, bool speaks_http) {
    for (const auto& [table, who] : {std::pair(&snapshot_.request_limits, "each instance accepts"), std::pair(&snapshot_.cluster_limits, "all instances together accept")}) {
      const RequestLimits* limits = (*table)->find(service);
      if (limits == nullptr) continue;
      if (!speaks_http) return add(FindingLevel::Warning, "requests", service, "its rate limits are not enforced because not every instance declares HTTP", "set protocol: http in its definition, or in service-defaults");
      const auto delivery = std::ranges::find(deliveries_, service, &Delivery::service);
      const auto* one = delivery == deliveries_.end() ? nullptr : limits->find(delivery->limit_path);
      for (const RequestLimits::Limit* limit : limits->all())
        if (one == limit || method_.empty()) add(FindingLevel::Ok, "requests", service, fmt::format("{} {}; excess requests get 429 (RATE_LIMITED)", who, describe(*limit)));
    }
  }

  // Another program that decides.
  void authorizer(const std::string& service) {
    const auto* found = snapshot_.authorizers->find(service);
    if (found == nullptr) return;
    const model::ExtAuthz& authz = **found;
    const model::AuthorizerTarget& target = authz.http_service->target;
    add(FindingLevel::Ok, "authorizer", service, fmt::format("{} also authorizes each request; while it is unavailable, requests {}", describe(target),
                                                             authz.failure_mode_allow ? "are allowed" : "are denied (NO_AUTHORIZER)"));
    const model::Decision may = target.uri.empty() ? authorize(snapshot_, service, model::fold_name(target.service.name)) : model::Decision{true, model::ReasonCode::Connected, {}};
    if (!may.allowed && !may.by_request)
      add(FindingLevel::Error, "authorizer", service, fmt::format("{} may not call {}", service, target.service.name), fmt::format("meshctl intentions allow {} {}", service, target.service.name));
  }

  void requests(const std::string& whose, const model::ServiceHttp& http) {
    Parts what;
    if (http.retries != 0) what.push_back(fmt::format("retried up to {} times after {}", http.retries, retry_conditions(http)));
    for (const auto& [time, text] : {std::pair(http.try_timeout, "per-try timeout"), std::pair(http.idle_timeout, "idle timeout"), std::pair(http.timeout, "total timeout")})
      if (time != Duration{}) what.push_back(fmt::format("{} {}", format_duration(time), text));
    if (const model::Hedge& hedge = http.hedge; hedge != model::Hedge{})
      what.push_back(fmt::format("hedged to a second instance after {}{}{}", hedge.after == Duration{} ? "" : format_duration(hedge.after),
                          hedge.after == Duration{} || hedge.percentile == 0 ? "" : " and ",
                          hedge.percentile == 0 ? "" : fmt::format("the p{} response time", hedge.percentile)));
    if (http.max_message_bytes != 0) what.push_back(fmt::format("gRPC messages up to {} bytes", http.max_message_bytes));
    if (http.allow_overrides) what.emplace_back("headers may override timeout, retries and priority");
    if (!what.empty()) add(FindingLevel::Ok, "requests", whose, joined(what));
  }

  // An instance cannot return before its host.
  [[nodiscard]] std::string undrain_command(const ServiceName& service, const MeshEndpoint& one) const {
    const std::string node = shell_word(host_name(snapshot_, service, one.node_id.text()));
    return fmt::format("meshctl undrain {}--node {}", one.host_drained ? "" : shell_word(one.instance_id) + " ", node);
  }

  void port_instances(const ServiceName& service, const std::string& name, const std::string& port, const std::vector<MeshEndpoint>& all) {
    const bool any = std::any_of(all.begin(), all.end(), [](const MeshEndpoint& one) { return one.usable(); });
    const std::string peer(service.peer());
    const std::string list_checks = "meshctl health --state critical" + (peer.empty() ? "" : " --dc " + peer);
    std::string remedy = list_checks;
    for (std::size_t i = 0; i < std::min(all.size(), kInstancesTold); ++i) {
      const MeshEndpoint& one = all[i];
      if ((one.drained || one.host_drained) && peer.empty()) remedy = undrain_command(service, one);
      const std::string where = fmt::format("{} on {}", one.instance_id, host_name(snapshot_, service, one.node_id.text()));
      if (one.by_panic) add(FindingLevel::Warning, "instances", where, "is unhealthy but receives traffic because too few instances are healthy (PanicThreshold)", list_checks);
      else if (one.usable()) add(FindingLevel::Ok, "instances", where, one.local ? "healthy, on this host" : "healthy, at " + one.mesh.to_string());
      else if (one.drained || one.host_drained) add(FindingLevel::Warning, "instances", where, "is drained (maintenance mode)", remedy);
      else if (one.silent_since != 0) add(FindingLevel::Warning, "instances", where, "is not healthy: its host is not responding, so it is tried only as a last resort", list_checks);
      else add(FindingLevel::Warning, "instances", where, one.healthy ? "has weight 0" : "is not healthy", list_checks);
      if (!one.local && one.direct_address.port != 0) add(FindingLevel::Ok, "direct port", where, describe_direct_port("at " + one.direct_address.to_string()));
    }
    if (all.size() > kInstancesTold) add(FindingLevel::Ok, "instances", name, fmt::format("and {} more", all.size() - kInstancesTold));
    const bool waits = std::ranges::any_of(all, [](const MeshEndpoint& one) { return one.silent_since != 0; });
    if (!any) add(level_if_down(name), "instances", name, fmt::format("no instance is usable on port {} ({})", port, waits ? "HOST_TIMEOUT while calls wait for a silent host, then NO_HEALTHY_INSTANCE" : "NO_HEALTHY_INSTANCE"), remedy);
  }

  // Of the connection, or of the request that was asked about.
  void policy(const ServiceName& service) {
    policy_pair_ = {.service = service.text(), .source = std::string(source_)};
    std::string pair = fmt::format("{} -> {}", source_, service);
    if (service.is_remote()) {
      if (snapshot_.sites->of(service) == nullptr) return;
      if (model::is_principal_source(source_)) return add(level_if_missing(service), "policy", pair, "denied, because people cannot reach a peer's services", "sign in to the peer's mesh instead");
      return add(FindingLevel::Ok, "policy", pair, "is decided by the peer's intentions; run explain there to check them");
    }
    if (method_.empty()) return intentions(service, pair, authorize(snapshot_, source_, service.text()));
    const FindingLevel level = first_choices_.contains(service) ? FindingLevel::Error : FindingLevel::Warning;
    for (const Delivery& one : deliveries_) {
      if (one.service != service.text()) continue;
      const std::string where = fmt::format("{} {} {}", pair, method_, one.request.best_path());
      if (const auto& call = one.request.api; call && !call->api.empty()) contract(*call, one.service);
      if (one.rejection && one.rejection->reason == model::ReasonCode::DeniedByAuthorizer) add(level, "policy", pair, fmt::format("{} is rejected: {}", question_.path, one.request.path_fault()));
      else if (one.rejection) responds(level, service, *one.rejection);
      else if (one.decision.path == model::Decision::Path::Ambiguous && !one.decision.token)
        add(level, "policy", where, fmt::format("{} is rejected: an application could read it as a path that intention {} does not allow", question_.path, one.decision.rule));
      else intentions(service, where, one.decision);
      drop_repeated_finding();
    }
  }

  void intentions(const std::string& service, const std::string& pair, const model::Decision& decision) {
    const bool by_request = !method_.empty();
    const auto known = find_endpoints(snapshot_, service);
    if (decision.by_request && !by_request && known != nullptr && !known->http_ports.empty())
      return add(FindingLevel::Ok, "policy", pair, fmt::format("intention {} is evaluated for each request", decision.rule),
                 fmt::format("specify a request: 'meshctl explain {} {} GET /'", source_, service));
    if (decision.token)
      return add(FindingLevel::Warning, "policy", pair, fmt::format("intention {} requires a token: {}", decision.rule, decision.token->text),
                 by_request ? "explain does not check tokens; send a request with one, and the response reports any problem" : "tokens require HTTP; declare an HTTP protocol for this port");
    const bool is_person = model::is_principal_source(source_);
    const std::string allow = is_person ? fmt::format("meshctl intentions allow {} {} --for 1h --why REASON", shell_word(source_), service) : fmt::format("meshctl intentions allow {} {}", source_, service);
    if (is_person && decision.rule.empty())
      return add(level_if_missing(service), "policy", pair, fmt::format("denied, because no rule for people matches; * and the default never admit a person ({})", enum_text(decision.reason)), allow);
    const std::string by = decision.rule.empty() ? "the default" : (decision.granted ? "grant " : "intention ") + decision.rule;
    if (decision.audited())
      return add(FindingLevel::Warning, "policy", pair, fmt::format("allowed because {} is in audit mode; it would be denied ({})", by, enum_text(decision.reason)),
                 fmt::format("to keep allowing it, run 'meshctl intentions allow {} {}' before the audit ends", source_, service));
    if (decision.allowed) return add(FindingLevel::Ok, "policy", pair, "allowed by " + by);
    const bool stands_by = !first_choices_.contains(service);
    add(stands_by ? FindingLevel::Warning : FindingLevel::Error, "policy", pair, fmt::format("denied by {} ({}){}", by, enum_text(decision.reason), stands_by && service != destination_ ? ", so it cannot be a failover target" : ""),
        !decision.by_request ? allow : is_person ? "see its permissions: meshctl config show service-intentions " + service : fmt::format("see its permissions: meshctl intentions show {} {}", source_, service));
  }

  const ProxySnapshot& snapshot_;
  const model::ExplainQuestion& question_;
  const std::string& source_;
  const std::string& destination_;
  const CallerName caller_;
  const ServiceName called_;
  std::string method_;  // empty: a connection is explained
  bool any_target_serves_ = false;
  std::set<std::string> first_choices_;  // services that are more than a failover
  std::set<std::string> failed_over_;    // targets whose traffic a peer takes
  std::set<std::string> before_last_;    // services that another failover target follows
  std::set<std::string> sites_;          // already reported
  const ServiceBind* const listener_ = find_gateway_listener(snapshot_, destination_);
  const HttpOrigin from_ = explained_origin(caller_, called_, listener_);
  ProxiedRequest request_ = request_of(question_);
  std::vector<Delivery> deliveries_;  // one for each share and target of the request's route
  model::Diagnosis out_;
  model::FindingSubject policy_pair_;  // whose policy is being explained
  std::string route_;                  // the rule that is being explained
};

}  // namespace

model::Diagnosis explain(const ProxySnapshot& snapshot, const model::ExplainQuestion& question) {
  if (const auto instance = about_instance(snapshot, question)) return explain_instance(*instance);
  return Explanation(snapshot, question).take();
}

std::vector<model::RouteTarget> route_targets(const ProxySnapshot& snapshot, const model::ExplainQuestion& question) {
  return Explanation(snapshot, question).take_targets();
}

model::ProcessIdentity identify(const ProxySnapshot& snapshot, const CallerFacts& facts, const CgroupNow& now) {
  const Caller caller = caller_of(snapshot, facts, now);
  model::ProcessIdentity out;
  out.process = describe(facts);
  if (!caller.rival.empty()) {
    out.reason = fmt::format("rules of {} and {} match it equally well; set process.user or process.unit for one of them", caller.source, caller.rival);
  } else if (!caller.unsure.empty()) {
    out.reason = fmt::format("it may be {}: its cgroup was created after the last scan; retry in a few seconds", caller.unsure);
  } else {
    out.identity = caller.source.text();
    out.reason = caller.source.is_local_node() ? why_no_service(snapshot, facts, now) : out.identity + " is " + processes_of(snapshot, out.identity);
    if (out.reason.empty()) out.reason = "no service on this host matches its user or unit";
  }
  return out;
}

}  // namespace mesh::proxy
