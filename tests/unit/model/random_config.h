// Seeded configuration entries over a few names, so that they often refer to each other and often conflict.
#pragma once

#include <array>
#include <string>

#include "base/rng.h"
#include "model/routing/config_entry.h"

namespace mesh::model {

class RandomConfig {
 public:
  static constexpr std::uint64_t kServices = 5;

  explicit RandomConfig(std::uint64_t seed) : rng(seed) {}

  bool one_in(std::uint64_t n) { return rng.below(n) == 0; }
  std::string service() { return fmt::format("{}{}", one_in(8) ? 'S' : 's', rng.below(kServices)); }
  std::string group() { return one_in(2) ? "g0" : "g1"; }
  std::string peer() { return one_in(2) ? "east" : "west"; }

  ConfigEntry entry() {
    static constexpr std::array kKinds{
        &RandomConfig::router,        &RandomConfig::router,        &RandomConfig::splitter,
        &RandomConfig::resolver,      &RandomConfig::resolver,      &RandomConfig::resolver,
        &RandomConfig::defaults,      &RandomConfig::gateway,       &RandomConfig::gateway_route,
        &RandomConfig::gateway_route, &RandomConfig::sameness_group};
    ConfigEntry out;
    out.name = service();
    (this->*kKinds.at(rng.below(kKinds.size())))(out);
    return out;
  }

  // Writes or deletes an entry without validating it.
  RowChange row() {
    const ConfigEntry next = entry();
    RowChange out{config_table(next.kind), config_key(next.kind, next.name), encode(next)};
    if (one_in(3)) out.value.reset();
    return out;
  }

  Rng rng;

 private:
  std::string subset() { return one_in(5) ? fmt::format("v{}", rng.below(2)) : std::string(); }

  void router(ConfigEntry& out) {
    out.kind = ConfigKind::ServiceRouter;
    RouteDestination& to = out.routes.emplace_back().destination;
    to.service = service();
    to.service_subset = subset();
    if (one_in(4)) to.request_mirror.service = service();
  }

  void splitter(ConfigEntry& out) {
    out.kind = ConfigKind::ServiceSplitter;
    for (int i = 0; i < 2; ++i) {
      ServiceSplit& split = out.splits.emplace_back();
      split.weight = 50;
      split.service = service();
      split.service_subset = subset();
    }
  }

  void resolver(ConfigEntry& out) {
    out.kind = ConfigKind::ServiceResolver;
    for (const char* name : {"v0", "v1"})
      if (one_in(2)) out.subsets[name];
    out.default_subset = subset();
    if (one_in(4)) out.redirect.service = service();
    if (one_in(8)) out.redirect.peer = peer();
    if (one_in(8)) out.redirect.sameness_group = group();
    if (one_in(4)) out.failover["*"].service = service();
    if (one_in(8)) out.failover["*"].datacenters.emplace_back(one_in(2) ? "dc1" : "east");
    if (one_in(8)) out.failover["*"].sameness_group = group();
  }

  void defaults(ConfigEntry& out) {
    out.kind = ConfigKind::ServiceDefaults;
    out.protocol = one_in(2) ? Protocol::Http : Protocol::Tcp;
    out.rate_limits.instance_level.requests_per_second = static_cast<std::uint32_t>(rng.below(3));
    if (one_in(2)) return;
    ExtAuthz& authz = out.envoy_extensions.emplace_back().arguments.config;
    authz.http_service.emplace().target.service.name = service();
  }

  void gateway(ConfigEntry& out) {
    out.kind = one_in(3) ? ConfigKind::IngressGateway : ConfigKind::ApiGateway;
    out.name = one_in(2) ? "edge" : "door";
    GatewayListener& listener = out.listeners.emplace_back();
    listener.port = one_in(2) ? 80 : 81;
    listener.protocol = one_in(4) ? Protocol::Tcp : Protocol::Http;
    if (out.kind == ConfigKind::ApiGateway) return;
    IngressService& backend = listener.services.emplace_back();
    backend.name = service();
    backend.request_headers.remove.emplace_back("cookie");
  }

  void gateway_route(ConfigEntry& out) {
    out.kind = one_in(3) ? ConfigKind::TcpRoute : ConfigKind::HttpRoute;
    out.name = one_in(2) ? "r0" : "r1";
    out.parents.emplace_back().name = one_in(2) ? "edge" : "door";
    auto& backends = out.kind == ConfigKind::TcpRoute ? out.services : out.rules.emplace_back().services;
    backends.emplace_back().name = service();
  }

  void sameness_group(ConfigEntry& out) {
    out.kind = ConfigKind::SamenessGroup;
    out.name = group();
    out.members.emplace_back().peer = peer();
    out.include_local = one_in(2);
    out.default_for_failover = one_in(4);
  }
};

}  // namespace mesh::model
