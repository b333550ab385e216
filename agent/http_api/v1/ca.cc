// Handlers of the certificate authority: /v1/mesh/ca, and the configuration of Consul's built-in provider.
#include <fmt/ranges.h>

#include <algorithm>

#include "agent/http_api/call.h"
#include "agent/http_api/reading.h"
#include "agent/http_api/routes.h"
#include "base/schema/message_tree.h"
#include "base/text/time_text.h"
#include "model/identity/ca_config.h"
#include "model/policy/rollout.h"
#include "net/tls/certificate.h"

namespace mesh::agent {
namespace {

constexpr std::string_view kDefaultCaConfig = R"({"PrivateKeyType":"ec","PrivateKeyBits":256})";
constexpr Duration kGeneratedRootTtl = hours(10 * 365 * 24);
// There are no intermediates, roots rotate only on request, and each agent limits its own signing requests.
constexpr std::string_view kInertCaFields[] = {"CSRMaxConcurrent", "CSRMaxPerSecond", "IntermediateCertTTL",
                                               "RotationPeriod", "SkipValidate"};

#define MESH_CA_SETTINGS_FIELDS(F)                                \
  F(1, std::string, certificate, "RootCert", "of a CA, PEM")      \
  F(2, std::string, key, "PrivateKey", "its key, PEM")            \
  F(3, std::string, key_type, "PrivateKeyType", "ec")             \
  F(4, std::uint32_t, key_bits, "PrivateKeyBits", "256", kOpaque) \
  F(5, std::optional<Duration>, leaf_ttl, "LeafCertTTL", "")      \
  F(6, std::optional<Duration>, root_ttl, "RootCertTTL", "")
struct CaSettings {
  MESH_MESSAGE(CaSettings, MESH_CA_SETTINGS_FIELDS)
};
MESH_MESSAGE_TABLE(CaSettings, MESH_CA_SETTINGS_FIELDS)

#define MESH_CA_CONFIGURATION_FIELDS(F)             \
  F(1, std::string, provider, "Provider", "consul") \
  F(2, CaSettings, settings, "Config", "")          \
  MESH_ROW_FIELDS(F)
struct CaConfiguration {
  MESH_MESSAGE(CaConfiguration, MESH_CA_CONFIGURATION_FIELDS)
};
MESH_MESSAGE_TABLE(CaConfiguration, MESH_CA_CONFIGURATION_FIELDS)

// The part of a request that is stored.
struct CaUpdate {
  model::CaConfigPutCommand command;
  std::vector<std::string> inert;  // paths of the fields that have no effect
};

bool is_inert_ca_field(const MessageTable& table, std::string_view name, std::string_view /*text*/) {
  const auto matches = [name](std::string_view inert) { return same_spelling(inert, name); };
  return &table == &CaSettings::table() && std::ranges::any_of(kInertCaFields, matches);
}

// Unknown fields are rejected, because one may be a misspelled lifetime or another provider's secret.
Result<CaSettings> read_ca_settings(const JsonValue& json, std::vector<std::string>& inert) {
  MESH_TRY(loose, from_json<CaConfiguration>(json, {.allow_idle = true}));
  if (loose.provider != "consul")
    return error(Code::Invalid,
                 "Provider: only \"consul\", the built-in CA, is supported; to chain it to an external CA, "
                 "run 'meshctl ca request'");
  const FromJsonOptions options{
      .refuse_unknown = true, .allow_idle = true, .may_ignore = is_inert_ca_field, .ignored = &inert};
  MESH_TRY(strict, from_json<CaConfiguration>(json, options));
  const CaSettings& settings = strict.settings;
  if ((!settings.key_type.empty() && settings.key_type != "ec") ||
      (settings.key_bits != 0 && settings.key_bits != 256))
    return error(Code::Invalid, "Config: PrivateKeyType, PrivateKeyBits: only ec with 256");
  if (settings.certificate.empty() != settings.key.empty())
    return error(Code::Invalid,
                 "Config: RootCert, PrivateKey: both are required; 'meshctl ca rotate' generates a new root");
  if (settings.root_ttl.value_or(kGeneratedRootTtl) < kGeneratedRootTtl)
    return error(Code::Invalid,
                 "Config.RootCertTTL: {} is shorter than the 87600h for which generated roots are valid; "
                 "for a shorter lifetime, supply your own CA with 'meshctl ca rotate --certificate'",
                 format_duration(*settings.root_ttl));
  if (settings.root_ttl) inert.emplace_back("Config.RootCertTTL");
  if (settings.leaf_ttl > model::kLeafTtlMax) {  // the default is the longest lifetime
    inert.emplace_back("Config.LeafCertTTL");
    strict.settings.leaf_ttl.reset();
  }
  if (settings.leaf_ttl) MESH_TRY_STATUS(model::check_leaf_ttl(*settings.leaf_ttl));
  return settings;
}

// Config as it was written, without the root and its key: every client may read it.
std::string public_ca_config(const JsonValue& json) {
  JsonMembers kept;
  for (const auto& [outer, config] : json.members()) {
    if (!same_spelling(outer, "Config")) continue;
    for (const auto& [name, value] : config.members()) {
      const bool is_root = same_spelling(name, "PrivateKey") || same_spelling(name, "RootCert");
      if (!is_root || value.string() == "") kept.emplace_back(name, value);
    }
  }
  return kept.empty() ? std::string() : json_text(JsonValue(std::move(kept)));
}

// Whether the CA is in use already, so that repeating a request does not attempt another rotation.
bool is_active_ca(const model::Catalog& catalog, const std::string& certificate) {
  const auto given = net::read_certificates(certificate);
  return given.ok() && std::ranges::any_of(catalog.roots(), [&given](const model::CaRoot* root) {
           if (!root->active || root->not_after != given->front().not_after) return false;
           const auto active = net::read_certificates(root->certificate);
           return active.ok() && active->front().key_hash == given->front().key_hash;
         });
}

// `adopted` is the result of a rotation that the same request caused.
void store_ca_config(std::unique_ptr<Call> call, const CaUpdate& update,
                     std::optional<model::CaResponse> adopted) {
  auto respond = [inert = update.inert, adopted = std::move(adopted)](Call& done) {
    net::HttpResponse response;
    if (adopted) response = json_response(to_json(*adopted), done.target());
    warn_of_inert_fields(response, inert);
    done.reply(std::move(response));
  };
  if (!has_level(*call, model::kCaConfigLevel)) return respond(*call);
  apply_and_show(std::move(call), model::make_command(update.command),
                 [respond = std::move(respond)](Call& done, const AgentView&, const model::CommandResult&) {
                   respond(done);
                 });
}

Status check_ca_update(const Call& call, const model::CaConfigPutCommand& command) {
  MESH_TRY_STATUS(model::check_ca_config(command.config));
  if (command.leaf_ttl == Duration{} || has_level(call, model::kCaConfigLevel)) return {};
  return error(Code::Unsupported,
               "LeafCertTTL needs command level {}; upgrade every server (see 'meshctl cluster status')",
               model::kCaConfigLevel);
}

// The root goes first, so that a rejected certificate leaves the settings as they are.
void adopt_and_store_ca(std::unique_ptr<Call> call, const Bytes& adoption, const CaUpdate& update) {
  ask_servers<model::CaResponse>(std::move(call), model::kCaPath, adoption, kWriteTime,
                                 [update](std::unique_ptr<Call> done, model::CaResponse adopted) {
                                   store_ca_config(std::move(done), update, std::move(adopted));
                                 });
}

Error leaf_ttl_needs_upgrade(std::vector<std::string> hosts) {
  constexpr std::size_t kHostsNamedMax = 10;
  hosts.resize(std::min(hosts.size(), kHostsNamedMax));
  return error(Code::Unsupported,
               "hosts that run an older release cannot enforce LeafCertTTL: {}; upgrade every host that "
               "'meshctl rollout' lists, or omit LeafCertTTL",
               fmt::join(hosts, ", "));
}

void ask(std::unique_ptr<Call> call, model::CaRequest request) {
  request.token = call->caller().token;
  ask_servers<model::CaResponse>(std::move(call), model::kCaPath, encode(request), kWriteTime);
}

}  // namespace

void handlers::mesh_ca(std::unique_ptr<Call> call) { ask(std::move(call), model::CaRequest()); }

void handlers::mesh_ca_rotate(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = call->target().flag("drill") ? model::CaOp::Drill : model::CaOp::Rotate;
  ask(std::move(call), std::move(request));
}

void handlers::mesh_ca_adopt(std::unique_ptr<Call> call) {
  Result<model::CaRequest> request = call->body_as<model::CaRequest>();
  if (!request.ok()) return call->fail(request.error());
  request->op = model::CaOp::Adopt;
  ask(std::move(call), std::move(*request));
}

void handlers::mesh_ca_request(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = model::CaOp::Request;
  ask(std::move(call), std::move(request));
}

void handlers::mesh_ca_revoke(std::unique_ptr<Call> call) {
  model::CaRequest request;
  request.op = model::CaOp::Revoke;
  request.root = call->argument(0);
  request.force = call->target().flag("force");
  ask(std::move(call), std::move(request));
}

Status handlers::connect_ca_configuration(Reading& reading) {
  const model::ClusterSettings& settings = reading.catalog().settings();
  if (!reading.newer(std::max(reading.catalog().roots_index(), settings.modify_index))) return {};
  const std::string_view config = settings.ca_config.empty() ? kDefaultCaConfig : settings.ca_config;
  reading.json().raw(
      fmt::format(R"({{"Provider":"consul","Config":{},"State":null,"CreateIndex":1,"ModifyIndex":{}}})",
                  config, reading.index()));
  return {};
}

void handlers::connect_ca_configuration_put(std::unique_ptr<Call> call) {
  if (const Status here = call->check_datacenter(); !here.ok()) return call->fail(here.error());
  const auto json = call->json_body();
  if (!json.ok()) return call->fail(json.error());
  CaUpdate update;
  auto settings = read_ca_settings(*json, update.inert);
  if (!settings.ok()) return call->fail(settings.error());
  update.command = {.leaf_ttl = settings->leaf_ttl.value_or(Duration{}), .config = public_ca_config(*json)};
  if (const Status valid = check_ca_update(*call, update.command); !valid.ok())
    return call->fail(valid.error());
  if (settings->certificate.empty() || is_active_ca(call->view().catalog, settings->certificate))
    return store_ca_config(std::move(call), update, std::nullopt);

  const Bytes adoption = encode(model::CaRequest{.op = model::CaOp::Adopt,
                                                 .token = call->caller().token,
                                                 .certificate = std::move(settings->certificate),
                                                 .key = std::move(settings->key)});
  if (!settings->leaf_ttl || !call->view().catalog.settings().ca_config.empty())
    return adopt_and_store_ca(std::move(call), adoption, update);

  // The servers reject a first LeafCertTTL while a host is outdated, but by then the root would have changed.
  const auto proceed = [adoption, update](std::unique_ptr<Call> done, model::Rollout rollout) {
    if (!rollout.outdated.empty()) return done->fail(leaf_ttl_needs_upgrade(std::move(rollout.outdated)));
    adopt_and_store_ca(std::move(done), adoption, update);
  };
  ask_servers<model::Rollout>(std::move(call), model::kRolloutPath,
                              encode(model::RolloutReport{.level = model::kCaConfigLevel, .outdated_only = true}), kReadTime, proceed);
}

}  // namespace mesh::agent
