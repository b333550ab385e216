#include "model/plan/short_form.h"

#include "model/names.h"

namespace mesh::model {

MESH_MESSAGE_TABLE(ShortRoute, MESH_SHORT_ROUTE_FIELDS)
MESH_MESSAGE_TABLE(ShortService, MESH_SHORT_SERVICE_FIELDS)

namespace {

// Entries leave their own service out, where something else is left.
model::ServiceTarget target_of(const std::string& text, const ShortService& own) {
  const std::size_t dot = text.find('.');
  if (dot == std::string::npos) return {.service = text};
  const std::string service = text.substr(dot + 1);
  return {.service = model::same_name(service, own.name) ? std::string() : service, .service_subset = text.substr(0, dot)};
}

model::ServiceRoute expand_short_route(const ShortRoute& route, const ShortService& own) {
  model::ServiceRoute out;
  out.match = {.http = {.path_exact = route.path, .path_prefix = route.prefix, .path_regex = route.regex, .methods = route.methods}, .sources = route.from, .hosts = route.hosts};
  for (const auto& [name, value] : route.headers) out.match.http.header.push_back({.name = name, .present = value == "*", .exact = value == "*" ? std::string() : value});
  const model::ServiceTarget to = target_of(route.to, own), mirror = target_of(route.mirror, own);
  out.destination = {.service = to.service, .service_subset = to.service_subset, .prefix_rewrite = route.rewrite, .request_timeout = route.timeout, .num_retries = route.retries};
  // Without a service a mirror would be a subset of where the route leads.
  if (!route.mirror.empty()) out.destination.request_mirror = {.service = mirror.service.empty() ? own.name : mirror.service, .service_subset = mirror.service_subset};
  return out;
}

}  // namespace

Expanded expand(const ShortService& service) {
  Expanded out;
  const auto add = [&](std::vector<model::ConfigEntry>& to, model::ConfigKind kind) -> model::ConfigEntry& { return to.emplace_back(model::ConfigEntry{.kind = kind, .name = service.name}); };
  if (service.protocol) add(out.parts, model::ConfigKind::ServiceDefaults).protocol = service.protocol;
  if (!service.subsets.empty() || !service.failover.empty()) {
    model::ConfigEntry& resolver = add(out.parts, model::ConfigKind::ServiceResolver);
    resolver.subsets = service.subsets;
    for (const std::string& target : service.failover) resolver.failover[std::string(model::kAnyService)].targets.push_back(target_of(target, service));
  }
  if (!service.split.empty() || service.canary) {
    model::ConfigEntry& splitter = add(out.entries, model::ConfigKind::ServiceSplitter);
    splitter.canary = service.canary;
    for (const auto& [text, weight] : service.split) {
      const model::ServiceTarget target = target_of(text, service);
      splitter.splits.push_back({.weight = weight, .service = target.service, .service_subset = target.service_subset});
    }
  }
  if (!service.route.empty()) {
    model::ConfigEntry& router = add(out.entries, model::ConfigKind::ServiceRouter);
    for (const ShortRoute& route : service.route) router.routes.push_back(expand_short_route(route, service));
  }
  out.intentions.name = service.name;
  for (const std::string& caller : service.allow) out.intentions.sources.push_back({.name = caller, .action = model::IntentionAction::Allow});
  for (const std::string& caller : service.deny) out.intentions.sources.push_back({.name = caller, .action = model::IntentionAction::Deny});
  return out;
}

model::ConfigEntry with_part(model::ConfigEntry entry, const model::ConfigEntry& part) {
  if (part.protocol) entry.protocol = part.protocol;
  if (!part.subsets.empty()) entry.subsets = part.subsets;
  for (const auto& [subset, failover] : part.failover) entry.failover[subset] = failover;
  return entry;
}

}  // namespace mesh::model
