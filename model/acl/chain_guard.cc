#include "model/acl/chain_guard.h"

#include <fmt/ranges.h>

#include <algorithm>

#include "model/acl/entry_claims.h"
#include "model/policy/login_routes.h"

namespace mesh::model {
namespace {

std::set<std::string> required_credentials(const RouteDestination* to) {
  std::set<std::string> names;
  if (to != nullptr && to->login) names.insert("Login " + fold_name(to->login->provider));
  if (to != nullptr && to->api_key) names.insert("APIKey " + fold_name(to->api_key->provider));
  return names;
}

// 2 for pay-admin and pay-admin-v2.
std::ptrdiff_t shared_leading_words(std::string a, std::string b) {
  a += '-';
  b += '-';
  return std::count(a.begin(), std::ranges::mismatch(a, b).in1, '-');
}

}  // namespace

bool is_identity_header(std::string_view name) {
  constexpr std::string_view kNames[] = {"x-forwarded-user", "x-forwarded-email", "x-forwarded-groups",
                                         "x-forwarded-preferred-username", "x-forwarded-client-cert"};
  const std::string read = as_programs_read(name);
  return read.starts_with("x-meshd-") || std::ranges::count(kNames, read) != 0;
}

std::vector<const HostDelegation*> delegations_of(const RouteSite& site) {
  std::vector<const HostDelegation*> best;
  for (const HostDelegation& one : site.listener->delegations) {
    if (!host_pattern_covers(one.hostname, site.host)) continue;
    if (!best.empty() && !host_pattern_covers(best.front()->hostname, one.hostname)) continue;
    if (!best.empty() && !same_name(best.front()->hostname, one.hostname)) best.clear();
    best.push_back(&one);
  }
  return best;
}

bool is_delegated(const HostDelegation& delegation, std::string_view service) {
  return same_name(service.substr(0, delegation.service_prefix.size()), delegation.service_prefix);
}

ChainGuard::ChainGuard(const Catalog& catalog, const ConfigEntry& gateway) : catalog_(catalog) {
  if (gateway.kind != ConfigKind::ApiGateway) return;
  for (const GatewayListener& listener : gateway.listeners)
    for (const HostDelegation& one : listener.delegations) prefixes_.insert(fold_name(one.service_prefix));
  const auto is_gateway = [&](const EntryReference& parent) { return same_name(parent.name, gateway.name); };
  for (const ConfigEntry* route : catalog.config_entries(ConfigKind::HttpRoute))
    if (std::ranges::any_of(route->parents, is_gateway)) add_route(*route, gateway);
  for (const auto& [backend, requirements] : backends_)
    if (!requirements.empty())
      for (const std::string& service : reach(backend)) fronts_[service].insert(backend);
}

void ChainGuard::add_route(const ConfigEntry& route, const ConfigEntry& gateway) {
  for (const RouteSite& site : route_sites(catalog_, route))
    if (site.gateway == &gateway)
      for (const HostDelegation* one : delegations_of(site)) delegations_[&route].insert(one);
  for (const std::string& name : login_providers_of(route))
    if (const ConfigEntry* provider = catalog_.config_entry(ConfigKind::JwtProvider, name);
        provider != nullptr && provider->oidc)
      for (const auto& [header, claim] : provider->oidc->claim_headers)
        claim_headers_.insert(as_programs_read(header));
  for (const GatewayRule& rule : route.rules) {
    for (const GatewayBackend& backend : rule.services) {
      const std::string name = fold_name(backend.name);
      Requirements& requirements = backends_[name];
      for (const GatewayMatch& match : matches_of(rule)) {
        const ServiceRoute compiled = route_of(rule, match, backend);
        const Names credentials = required_credentials(&compiled.destination);
        if (credentials.empty()) break;
        const Bytes key = encode(compiled.match) + compiled.destination.prefix_rewrite;
        requirements[key].insert(credentials);
        if (compiled.destination.prefix_rewrite.empty()) by_route_[{&route, name}][key].insert(credentials);
      }
    }
  }
}

const ChainGuard::Names& ChainGuard::reach(const std::string& service) {
  Names& names = reach_[service];
  if (names.empty()) names = reachable_services(catalog_, {service});
  return names;
}

// A requirement is also met if another rule of the caller's route applies it to the same requests.
std::string ChainGuard::missing_credentials(const Caller& caller, const std::string& backend) {
  const Requirements& siblings = by_route_[{caller.route, caller.backend}];
  for (const auto& [match, choices] : backends_[backend]) {
    const auto sibling = caller.rewrites ? siblings.end() : siblings.find(match);
    const auto is_met = [&](const Names& required) {
      return std::ranges::includes(caller.credentials, required) ||
             (sibling != siblings.end() && sibling->second.contains(required));
    };
    if (std::ranges::none_of(choices, is_met)) return fmt::format("{}", fmt::join(*choices.begin(), " and "));
  }
  return {};
}

// Whether a service that two backends lead to belongs to `front`. The operator's delegations decide between
// teams. Otherwise the closer name does, but an alias like app-admin does not own app or app-v2.
bool ChainGuard::owns(const std::string& front, const std::string& other, const std::string& target) {
  std::string_view team;  // the longest prefix sorts last
  for (const std::string& prefix : prefixes_)
    if ((target + '-').starts_with(prefix)) team = prefix;
  if (!(front + '-').starts_with(team)) return false;
  if (!(other + '-').starts_with(team)) return true;
  const auto shared = shared_leading_words(front, target);
  const auto is_application = [&](const std::string& name) {
    return front.starts_with(name + '-') && shared_leading_words(front, name) >= shared;
  };
  return shared > shared_leading_words(other, target) && std::ranges::none_of(reach(front), is_application);
}

std::string ChainGuard::refusal(const Caller& caller, const std::string& target) {
  const std::string& from = caller.backend;
  for (const HostDelegation* one : delegations_[caller.route])
    if (is_delegated(*one, from) && !is_delegated(*one, target))
      return fmt::format("{} leads to {}, but {} is delegated to the services {}*", from, target,
                         one->hostname, one->service_prefix);
  const auto fronts = fronts_.find(target);
  if (fronts == fronts_.end()) return {};
  for (const std::string& front : fronts->second) {
    if (front == from) continue;
    const bool enters = reach(caller.via).contains(front);
    if (!enters && (backends_.contains(target) || reach(front).contains(from) || !owns(front, from, target)))
      continue;
    if (const std::string missing = missing_credentials(caller, front); !missing.empty())
      return fmt::format("{} leads to {} without the {} that protects {}", from, target, missing, front);
  }
  return {};
}

void ChainGuard::remove_identity_headers(RouteWay& way, const std::string& backend) const {
  const auto is_own = [&backend](const RouteTarget& target) { return target.service == backend; };
  if (fronts_.empty() && std::ranges::all_of(way.targets, is_own) &&
      (!way.mirror || std::ranges::all_of(way.mirror->targets, is_own)))
    return;
  const auto is_withheld = [&](const auto& header) {
    if (!is_identity_header(header.first) && !claim_headers_.contains(as_programs_read(header.first)))
      return false;
    way.withheld = fmt::format("the chain of {} sets the identity header {}", backend, header.first);
    return true;
  };
  for (auto& changes : way.request_headers) {
    if (std::ranges::none_of(changes->set, is_withheld) && std::ranges::none_of(changes->add, is_withheld))
      continue;
    auto rest = std::make_shared<HeaderChanges>(*changes);
    std::erase_if(rest->set, is_withheld);
    std::erase_if(rest->add, is_withheld);
    changes = std::move(rest);
  }
}

std::shared_ptr<const RouteWay> ChainGuard::restricted(std::shared_ptr<const RouteWay> way,
                                                       std::string_view backend, const ConfigEntry* route) {
  const Caller caller{fold_name(backend), route, required_credentials(way->acts.get()),
                      !way->prefix_rewrite.empty(), fold_name(backend)};
  return restricted_for(std::move(way), caller);
}

std::shared_ptr<const RouteWay> ChainGuard::restricted_for(std::shared_ptr<const RouteWay> way,
                                                           const Caller& caller) {
  if (way->acts && answers_itself(*way->acts)) return way;
  RouteWay out = *way;
  remove_identity_headers(out, caller.backend);
  const auto is_withheld = [&](const RouteTarget& target) {
    if (target.service == caller.backend) return false;
    const auto [known, fresh] = refusals_.try_emplace({caller, target.service});
    if (fresh) known->second = refusal(caller, target.service);
    if (!known->second.empty()) out.withheld = known->second;
    return !known->second.empty();
  };
  out.denied = is_withheld(out.targets.front());
  if (out.denied) {
    RouteDestination acts = way->acts ? *way->acts : RouteDestination();
    acts.direct_response.status = 403;  // no instance is involved; the filter responds
    out.acts = std::make_shared<const RouteDestination>(std::move(acts));
  } else {
    std::erase_if(out.targets, is_withheld);
  }
  if (out.withheld.empty()) return way;
  return std::make_shared<const RouteWay>(std::move(out));
}

std::string ChainGuard::tcp_refusal(std::string_view backend) {
  if (fronts_.empty()) return {};
  const auto chain = RouteChain::of(catalog_, backend);
  if (!chain.ok()) return {};
  return guarded(**chain, fold_name(backend)).tcp_refusal;
}

// The service's team writes the router, so credentials that it requires do not count.
GuardedChain ChainGuard::guarded(const RouteChain& chain, const std::string& service) {
  GuardedChain out;
  if (chain.targets().empty()) return out;  // a gateway's port, which is guarded already
  out.tcp_refusal =
      restricted(std::make_shared<const RouteWay>(RouteWay{chain.targets(), {}}), service)->withheld;
  std::vector<RouteChain::Rule> rules = chain.rules();
  bool withholds = false;
  for (RouteChain::Rule& rule : rules) {
    const RouteDestination& to = rule.route->destination;
    const Caller caller{service, nullptr, {}, false, to.service.empty() ? service : fold_name(to.service)};
    Caller mirroring = caller;
    if (!to.request_mirror.service.empty()) mirroring.via = fold_name(to.request_mirror.service);
    for (RouteChain::Share& share : rule.shares) {
      if (const auto mirror = share.way->mirror ? restricted_for(share.way->mirror, mirroring) : nullptr;
          mirror != share.way->mirror) {
        auto rest = std::make_shared<RouteWay>(*share.way);
        rest->withheld = mirror->withheld;
        rest->mirror = mirror->denied ? nullptr : mirror;
        share.way = std::move(rest);
      }
      share.way = restricted_for(share.way, caller);
      withholds = withholds || !share.way->withheld.empty();
    }
  }
  if (withholds) out.http = std::make_shared<const RouteChain>(std::move(rules), chain.sticky_by());
  return out;
}

const ConfigEntry* guarding_gateway(const Catalog& catalog, std::string_view name) {
  const ConfigEntry* entry = catalog.config_entry(ConfigKind::ApiGateway, name);
  return entry != nullptr ? entry : catalog.config_entry(ConfigKind::IngressGateway, name);
}

std::set<std::string> host_ingress_services(const ServiceInstance& instance) {
  std::set<std::string> services;
  for (const Ingress& ingress : instance.ingress) {
    if (!ingress.service.empty()) services.insert(fold_name(ingress.service));
    for (const auto& [host, service] : ingress.sni) services.insert(fold_name(service));
  }
  return services;
}

std::set<std::string> withheld_chains(const Catalog& catalog, std::string_view gateway,
                                      std::set<std::string> services) {
  std::set<std::string> texts;
  const auto add = [&texts](const RouteChain& chain) {
    for (const RouteChain::Rule& rule : chain.rules())
      for (const RouteChain::Share& share : rule.shares) texts.insert(share.way->withheld);
  };
  for (const GatewayPort& port : gateway_ports(catalog, gateway)) {
    if (port.chain) {
      for (const RouteChain::Site& site : port.chain->sites()) add(*site.chain);
    } else {
      services.insert(port.leads_to);
    }
  }
  if (const ConfigEntry* entry = guarding_gateway(catalog, gateway)) {
    ChainGuard guard(catalog, *entry);
    for (const std::string& service : services) {
      const auto chain = RouteChain::compile(catalog, service);
      if (!chain.ok() || *chain == nullptr) continue;
      const GuardedChain guarded = guard.guarded(**chain, service);
      texts.insert(guarded.tcp_refusal);
      if (guarded.http) add(*guarded.http);
    }
    for (const ConfigEntry* route : catalog.config_entries(ConfigKind::TcpRoute))
      for (const EntryReference& parent : route->parents)
        if (same_name(parent.name, gateway)) texts.insert(guard.tcp_refusal(route->services.front().name));
  }
  texts.erase("");
  return texts;
}

}  // namespace mesh::model
