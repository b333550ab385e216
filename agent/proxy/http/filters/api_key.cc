// A gateway route's API key: identifies the consumer and names it to the application.
#include "agent/proxy/auth/tokens.h"
#include "agent/proxy/http/filters/filter.h"
#include "model/telemetry/checks.h"

namespace mesh::proxy {
namespace {

// Names the first of the provider's locations.
std::string missing_key_text(const model::ConfigEntry& provider) {
  std::string place = "X-API-Key header";
  if (!provider.locations.empty()) {
    const model::JwtLocation& first = provider.locations.front();
    if (first.header) place = first.header->name + " header";
    if (first.query_param) place = first.query_param->name + " query parameter";
    if (first.cookie) place = first.cookie->name + " cookie";
  }
  return fmt::format("missing API key for {}; send it in the {}", provider.name, place);
}

Verdict authenticate_consumer(FilterContext& context, const model::RouteApiKey& settings) {
  const auto& providers = context.snapshot.tokens;
  const auto provider = providers->by_name.find(settings.provider);
  if (provider == providers->by_name.end() || provider->second->declared->consumers.empty())
    return EndReport{
        model::ReasonCode::PolicyUnavailable,
        fmt::format("the route requires an API key, but no jwt-provider {} with Consumers exists",
                    settings.provider),
        {}};
  ProxiedRequest& request = context.request;
  request.is_private = true;
  const model::HttpFacts facts = request.facts(context.from.source.text());
  TokenCache uncached{CounterFamily()};  // API keys are never cached
  RequestTokens tokens(providers, uncached, facts, {});
  const Result<const JsonValue*> claims = tokens.claims(settings.provider);
  if (!claims.ok()) {
    const bool given = claims.error().code != Code::NotFound;
    const model::TokenFault fault{
        .reason = model::ReasonCode::TokenRequired,
        .given = given,
        .text = given ? claims.error().message : missing_key_text(*provider->second->declared)};
    return EndReport{fault.reason, fault.text, {}, {}, token_answer(fault, {"Key", settings.provider})};
  }
  const std::unique_ptr<TokenUse> use = tokens.take_use();
  if (!request.api) request.api = std::make_shared<ApiCall>();
  request.api->provider = provider->second->declared->name;
  request.api->consumer = use->declared->name;
  request.api->limits = use->declared->limits.value_or(model::ConsumerLimits{});
  if (settings.strip_key) use->change(request.head);
  request.head.headers.add(kConsumerHeader, request.api->consumer);
  return std::nullopt;
}

Verdict require_api_key(FilterContext& context) {
  const model::RouteWay* way = context.way;
  const bool required = way != nullptr && way->acts && way->acts->api_key;
  // Also on open routes, which may lead to the same application.
  if (required || (context.from.outsider != nullptr && !context.snapshot.tokens->by_name.empty()))
    context.request.head.headers.remove_if(
        [](const auto& field) { return model::same_to_programs(field.first, kConsumerHeader); });
  return required ? authenticate_consumer(context, *way->acts->api_key) : std::nullopt;
}

std::optional<model::Finding> explain_api_key(const model::RouteWay& way, const std::string&) {
  if (!way.acts || !way.acts->api_key) return std::nullopt;
  auto what = fmt::format("requests need an API key of {}, and count against their consumer's limits",
                          way.acts->api_key->provider);
  return model::Finding{model::FindingLevel::Ok, "api-key", {}, std::move(what), {}};
}

}  // namespace

extern const HttpFilter kApiKeyFilter{FilterPhase::Route, require_api_key, explain_api_key};

}  // namespace mesh::proxy
