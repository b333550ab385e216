#include "server/rpc/validate.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/text/time_text.h"
#include "base/uuid.h"
#include "model/policy/intention_check.h"
#include "model/kv/kv.h"
#include "model/names.h"
#include "model/policy/rule_source.h"
#include "model/rpc/intention_batch.h"
#include "model/rpc/protocol.h"
#include "model/identity/revocation.h"
#include "model/rpc/txn.h"
#include "net/address.h"
#include "server/auth/login_keys.h"

namespace mesh::server {

namespace {

Status check_name(std::string_view what, std::string_view name) {
  const std::string_view fault = model::name_fault(name);
  if (fault.empty()) return {};
  return error(Code::Invalid, "{} \"{}\" {}", what, name, fault);
}

Status check_text(std::string_view what, std::string_view text, std::size_t bytes_max) {
  if (text.size() > bytes_max) return error(Code::Invalid, "{} is longer than {} bytes", what, bytes_max);
  const bool control =
      std::any_of(text.begin(), text.end(), [](char c) { return static_cast<unsigned char>(c) < 0x20; });
  if (control) return error(Code::Invalid, "{} contains a control character", what);
  return {};
}

Status check_id(std::string_view what, std::string_view id) {
  if (id.empty()) return error(Code::Invalid, "{} is empty", what);
  return check_text(what, id, kIdBytesMax);
}

Status check_meta(std::string_view what, const MapOf<std::string>& meta) {
  if (meta.size() > model::kServiceMetaMax) {
    return error(Code::Invalid, "{} has more than {} pairs", what, model::kServiceMetaMax);
  }
  for (const auto& [key, value] : meta) {
    if (key.size() > model::kServiceMetaKeyMax || value.size() > model::kServiceMetaValueMax) {
      return error(Code::Invalid, "{}: the pair \"{}\" is too long", what,
                   key.substr(0, model::kServiceMetaKeyMax));
    }
  }
  return {};
}

Status check_node(const model::Node& node) {
  if (node.coordinate.size() > kIdBytesMax) return error(Code::Invalid, "the node's coordinate is too large");
  if (!node.id.empty() && !Uuid::parse(node.id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  if (const auto fault = model::catalog_node_fault(node.name); !fault.empty())
    return error(Code::Invalid, "the node name \"{}\" {}", node.name, fault);
  MESH_TRY_STATUS(check_text("the node's address", node.address, kAddressBytesMax));
  MESH_TRY_STATUS(check_text("the node's datacenter", node.datacenter, kIdBytesMax));
  MESH_TRY_STATUS(check_text("the node's version", node.version, kIdBytesMax));
  MESH_TRY_STATUS(check_meta("the node's tagged addresses", node.tagged_addresses));
  return check_meta("the node's meta", node.meta);
}

Status check_service(const model::ServiceInstance& service) {
  if (!service.ingress.empty() && model::without_host_settings(service) != service)  // older servers would drop them
    return error(Code::Invalid, "TLSOffloadFrom, TLSOffloadPorts, ProxyProtocolFrom and ClientLimits belong in a host's service definition, not in the catalog");
  if (!service.process->units.empty())  // older servers and agents would drop it
    return error(Code::Invalid, "Process.Units belongs in a host's service definition, not in the catalog");
  MESH_TRY_STATUS(check_name("the service name", service.name));
  if (!service.id.empty()) MESH_TRY_STATUS(check_id("the service id", service.id));
  MESH_TRY_STATUS(check_text("the service's address", service.address, kAddressBytesMax));
  if (service.tags.size() > model::kServiceTagsMax) {
    return error(Code::Invalid, "service {} has more than {} tags", service.name, model::kServiceTagsMax);
  }
  if (service.ports.size() > model::kServicePortsMax) {
    return error(Code::Invalid, "service {} has more than {} ports", service.name, model::kServicePortsMax);
  }
  return check_meta("the service's meta", service.meta);
}

Status check_check(const model::Check& check) {
  MESH_TRY_STATUS(check_id("the check id", check.check_id));
  if (model::same_name(check.check_id, model::kSerfHealth) && !check.service_id.empty()) return error(Code::Invalid, "{} is reserved for a node check", model::kSerfHealth);
  if (!check.definition->listener.empty() || !check.definition->socket_path.empty())
    return error(Code::Invalid, "check {} has listener or socket_path, which only an agent's configuration can set", check.check_id);
  if (check.output.size() > model::kCheckOutputMax) {
    return error(Code::Invalid, "the output of check {} is longer than {} bytes", check.check_id,
                 model::kCheckOutputMax);
  }
  return check_text("the check's service id", check.service_id, kIdBytesMax);
}

Status validate_body(const model::RegisterCommand& body) {
  MESH_TRY_STATUS(check_node(body.node));
  if (body.services.size() > kRegisterServicesMax || body.checks.size() > kRegisterChecksMax) {
    return error(Code::Invalid, "more than {} services or {} checks in one registration",
                 kRegisterServicesMax, kRegisterChecksMax);
  }
  for (const model::ServiceInstance& service : body.services) MESH_TRY_STATUS(check_service(service));
  for (const model::Check& check : body.checks) MESH_TRY_STATUS(check_check(check));
  return {};
}

Status validate_body(const model::DeregisterCommand& body) {
  if (body.node.empty()) return error(Code::Invalid, "the node is empty");
  return {};
}

Status validate_body(const model::CheckUpdateCommand& body) {
  if (body.node.empty()) return error(Code::Invalid, "the node is empty");
  MESH_TRY_STATUS(check_id("the check id", body.check_id));
  if (body.output.size() <= model::kCheckOutputMax) return {};
  return error(Code::Invalid, "the output is longer than {} bytes", model::kCheckOutputMax);
}

Status validate_body(const model::KvCommand& body) {
  if (body.key.empty() && body.op != model::KvOp::DeleteTree) return error(Code::Invalid, "the key is empty");
  MESH_TRY_STATUS(check_text("the session", body.session, kIdBytesMax));
  if (body.key.size() > model::kKvKeyMax)
    return error(Code::Invalid, "the key is longer than {} bytes", model::kKvKeyMax);
  if (body.value.size() <= model::kKvValueMax) return {};
  return error(Code::Invalid, "the value is longer than {} bytes", model::kKvValueMax);
}

Status check_author(const std::string& by) { return check_text("the caller's name", by, kDescriptionBytesMax); }

Status check_pair(const std::string& source, const std::string& destination) {
  if (model::RuleSource::parse(source).is_qualified() || model::is_principal_source(source)) return model::check_can_match(source, destination);
  if (source != model::kAnyService && !source.starts_with("node/")) MESH_TRY_STATUS(check_name("the source", source));
  return destination == model::kAnyService ? Status() : check_name("the destination", destination);
}

Status validate_body(const model::IntentionUpsertCommand& body) {
  const model::Intention& intention = body.intention;
  MESH_TRY_STATUS(check_author(body.by));
  MESH_TRY_STATUS(check_pair(intention.source, intention.destination));
  MESH_TRY_STATUS(model::check_rule(intention));
  return check_meta("the intention's meta", intention.meta);
}

Status validate_body(const model::GrantPutCommand& body) {
  MESH_TRY_STATUS(check_author(body.by));
  MESH_TRY_STATUS(model::check_can_match(body.grant.source, body.grant.destination));
  if (!model::RuleSource::parse(body.grant.source).sameness_group.empty())
    return error(Code::Invalid, "a grant cannot name a sameness group; use peer/PEER/NAME");
  if (body.grant.why.empty()) return error(Code::Invalid, "a grant needs a reason; specify --why TEXT");
  MESH_TRY_STATUS(check_text("the reason", body.grant.why, model::kGrantWhyBytesMax));
  if (body.life >= model::kGrantLifeMin && body.life <= model::kGrantLifeMax) return {};
  return error(Code::Invalid, "a grant must last from {} to {}; use an intention for longer access", format_duration(model::kGrantLifeMin),
               format_duration(model::kGrantLifeMax));
}

Status validate_body(const model::GrantEndCommand& body) {
  if (!body.source.empty() && !body.destination.empty()) return check_author(body.by);
  return error(Code::Invalid, "specify the grant's source and destination");
}

Status validate_body(const model::IntentionDeleteCommand& body) {
  if (!body.id.empty() || (!body.source.empty() && !body.destination.empty())) return check_author(body.by);
  return error(Code::Invalid, "specify the intention's ID, or its source and destination");
}

Status validate_body(const model::IntentionBatchCommand& body) {
  MESH_TRY_STATUS(model::check_shape(body));
  MESH_TRY_STATUS(check_text("the destination", body.destination, kDescriptionBytesMax));
  for (const model::IntentionUpsertCommand& write : body.writes) MESH_TRY_STATUS(validate_body(write));
  return check_author(body.by);
}

Status validate_body(const model::IntentionDefaultCommand& body) {
  if (body.action == model::IntentionAction::Allow || body.action == model::IntentionAction::Deny) return {};
  return error(Code::Invalid, "DefaultAction must be allow or deny");
}

Status validate_body(const model::CertificateRevokeCommand& body) {
  MESH_TRY_STATUS(model::parse_serial(body.serial));
  return check_text("the reason", body.reason, model::kRevocationReasonBytesMax);
}

Status validate_body(const model::AgentLevelCommand&) { return {}; }
Status validate_body(const model::SilencePutCommand& body) { return model::check_silence(body); }
Status validate_body(const model::SilenceDeleteCommand& body) { return check_text("the silence's ID", body.id, model::kSilenceWhyBytesMax); }
Status validate_body(const model::QuotaAddCommand&) { return {}; }

Status validate_body(const model::ConfigPutCommand& body) {
  MESH_TRY_STATUS(check_author(body.by));
  const std::vector<std::string> faults = model::config_entry_faults(body.entry);
  return faults.empty() ? Status() : error(Code::Invalid, "{}", fmt::join(faults, "; "));
}

Status validate_body(const model::ConfigDeleteCommand& body) {
  if (body.kind == model::ConfigKind::AcmeCertificate) return error(Code::Invalid, "{}", model::kAcmeEntryIsManaged);
  if (body.kind != model::ConfigKind::None && !body.name.empty()) return check_author(body.by);
  return error(Code::Invalid, "specify the configuration entry's kind and name");
}

Status validate_body(const model::InitCommand& body) {
  if (!Uuid::parse(body.cluster_id).ok()) return error(Code::Invalid, "the cluster ID is not a valid UUID");
  if (!model::is_dns_label(body.datacenter)) {
    return error(Code::Invalid, "the datacenter \"{}\" is not a valid DNS label", body.datacenter);
  }
  if (model::is_dns_name(body.domain)) return {};
  return error(Code::Invalid, "the domain \"{}\" is not a valid DNS name", body.domain);
}

Status check_hash(std::string_view what, ByteView hash) {
  if (hash.size() == kHashBytes) return {};
  return error(Code::Invalid, "{} must be {} bytes long", what, kHashBytes);
}

Status check_patterns(const std::vector<std::string>& patterns) {
  if (patterns.empty() || patterns.size() > model::kJoinTokenServicesMax) {
    return error(Code::Invalid, "a join token must have 1 to {} service name patterns", model::kJoinTokenServicesMax);
  }
  for (const std::string_view pattern : patterns) {
    const std::string_view fixed = pattern.ends_with('*') ? pattern.substr(0, pattern.size() - 1) : pattern;
    if (pattern == "*") continue;
    const std::string_view fault = fixed.find('*') != fixed.npos ? "may contain * only as its last character"
                                                                 : model::name_fault(fixed);
    if (!fault.empty()) return error(Code::Invalid, "the pattern \"{}\" {}", pattern, fault);
  }
  return {};
}

Status validate_body(const model::JoinTokenPutCommand& body) {
  if (!Uuid::parse(body.token.id).ok()) return error(Code::Invalid, "the token ID is not a valid UUID");
  MESH_TRY_STATUS(check_hash("the secret hash", body.token.secret_hash));
  const bool bound = !body.token.auth_method.empty();
  if (const auto uses_max = bound ? model::kBoundJoinTokenUsesMax : model::kJoinTokenUsesMax; body.token.uses_left > uses_max) {
    return error(Code::Invalid, "a join token can have at most {} uses", uses_max);
  }
  if (bound && body.token.kind == model::JoinKind::Server) return error(Code::Invalid, "a server token cannot name an auth method");
  MESH_TRY_STATUS(check_text("the description", body.token.description, kDescriptionBytesMax));
  if (body.token.ephemeral && body.token.kind == model::JoinKind::Server)
    return error(Code::Invalid, "a server token cannot be ephemeral; set autopilot.remove_dead_servers_after instead");
  return check_patterns(body.token.services);
}

Status validate_body(const model::JoinTokenDeleteCommand& body) {
  if (!Uuid::parse(body.id).ok()) return error(Code::Invalid, "the token ID is not a valid UUID");
  return {};
}

Status check_leaf_row(const model::Leaf& leaf) {
  if (!Uuid::parse(leaf.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  MESH_TRY_STATUS(check_id("the serial", leaf.serial));
  if (leaf.not_before < leaf.not_after) return {};
  return error(Code::Invalid, "the certificate's validity period is empty");
}

Status check_server_address(std::string_view address) {
  const auto parsed = net::Address::parse(address);
  if (parsed.ok() && parsed->port != 0) return {};
  return error(Code::Invalid, "the server address must be its RPC ADDRESS:PORT, not \"{}\"", address.substr(0, kAddressBytesMax));
}

Status validate_body(const model::AdmitCommand& body) {
  MESH_TRY_STATUS(check_name("the node name", body.member.name));
  MESH_TRY_STATUS(check_hash("the secret hash", body.secret_hash));
  MESH_TRY_STATUS(check_hash("the key hash", body.member.key_hash));
  if (body.leaf.node_id != body.member.node_id) return error(Code::Invalid, "the certificate was issued for another node");
  if (body.member.kind == model::JoinKind::Server) MESH_TRY_STATUS(check_server_address(body.server_address));
  return check_leaf_row(body.leaf);
}

Status validate_body(const model::LeafIssuedCommand& body) {
  MESH_TRY_STATUS(check_hash("the key hash", body.key_hash));
  if (!body.node_name.empty()) MESH_TRY_STATUS(check_name("the node name", body.node_name));
  return check_leaf_row(body.leaf);
}

Status validate_body(const model::NodeHealthCommand& body) {
  if (body.verdicts.size() > kVerdictsMax) return error(Code::Invalid, "more than {} node health updates in one command", kVerdictsMax);
  for (const model::NodeVerdict& verdict : body.verdicts) {
    if (!Uuid::parse(verdict.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
    MESH_TRY_STATUS(check_text("the output", verdict.output, kVerdictOutputMax));
  }
  return {};
}

Status validate_body(const model::ReapCommand& body) {
  if (body.node_ids.size() + body.pruned.size() > kVerdictsMax) return error(Code::Invalid, "more than {} hosts to reap", kVerdictsMax);
  return {};
}

Status validate_body(const model::GossipKeysCommand& body) {
  if (body.sealed.root_id == model::kGossipKeyId && !body.sealed.sealed.empty()) return {};
  return error(Code::Invalid, "the sealed gossip keys are missing");
}

Status validate_body(const model::RootReplaceCommand& body) {
  if (body.root.active && !body.root.id.empty() && body.root.id != body.replaces && body.sealed_key.root_id == body.root.id) return {};
  return error(Code::Invalid, "the active root or its sealed key is missing");
}

Status validate_body(const model::MemberRevokeCommand& body) {
  if (!Uuid::parse(body.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  return {};
}

Status validate_body(const model::PrincipalPutCommand& body) { return model::check_principal(body.principal); }
Status validate_body(const model::PrincipalDeleteCommand& body) { return model::check_principal_name(body.name); }
Status validate_body(const model::ForwarderPutCommand& body) { return check_name("the node", body.node); }

Status validate_body(const model::MemberServicesCommand& body) {
  MESH_TRY_STATUS(check_name("the node", body.node));
  if (body.services.empty() || body.services.size() > model::kJoinTokenServicesMax)
    return error(Code::Invalid, "a host must have 1 to {} service name patterns", model::kJoinTokenServicesMax);
  return check_patterns(body.services);
}

Status validate_body(const model::RestoreCommand& body) {
  if (body.restore_id.size() != model::kRequestIdBytes) return error(Code::Invalid, "the restore ID must be {} bytes long", model::kRequestIdBytes);
  if (!Uuid::parse(body.cluster_id).ok()) return error(Code::Invalid, "the snapshot does not identify a cluster");
  return {};
}

Status check_ttl(const std::string& text) {
  const auto ttl = text.empty() ? Duration{} : parse_go_duration(text);
  if (!ttl) return error(Code::Invalid, "TTL: \"{}\" is not a duration such as 30s or 1m30s", text.substr(0, kIdBytesMax)).because(ErrorCause::InvalidDuration);
  if (*ttl == Duration{} || (*ttl >= model::kSessionTtlMin && *ttl <= model::kSessionTtlMax)) return {};
  return error(Code::Precondition, "Invalid Session TTL '{}', must be between [{}={}]", text, format_duration(model::kSessionTtlMin),
               format_duration(model::kSessionTtlMax));
}

Status validate_body(const model::SessionCreateCommand& body) {
  const model::Session& session = body.session;
  MESH_TRY_STATUS(check_text("the session's name", session.name, model::kSessionNameMax));
  MESH_TRY_STATUS(check_id("the session's node", session.node));
  MESH_TRY_STATUS(check_ttl(session.ttl));
  if (session.lock_delay < 0 || Duration(session.lock_delay) > model::kLockDelayMax)
    return error(Code::Invalid, "LockDelay: must be from 0 to {}", format_duration(model::kLockDelayMax));
  const std::vector<std::string> checks = model::check_ids(session);
  if (checks.size() > model::kSessionChecksMax) return error(Code::Invalid, "a session can have at most {} checks", model::kSessionChecksMax);
  for (const std::string& check : checks) MESH_TRY_STATUS(check_id("the id of a session's check", check));
  return {};
}

Status validate_body(const model::SessionEndCommand& body) {
  if (body.ids.size() <= kSessionEndsMax && body.delays.size() <= kDelayEndsMax) return {};
  return error(Code::Invalid, "one command can end at most {} sessions and {} lock delays", kSessionEndsMax, kDelayEndsMax);
}

Status validate_body(const model::TxnCommand& body) {
  MESH_TRY_STATUS(model::check_shape(body));
  for (std::size_t i = 0; i < body.ops.size(); ++i)
    if (const auto write = model::write_of(body.ops[i])) MESH_TRY_STATUS(validate(*write).context("operation {}", i));
  return {};
}

Status validate_body(const model::AclPutCommand& body) {
  if (body.life < Duration{} || body.life > model::kJoinTokenLifeMax) return error(Code::Invalid, "ExpirationTTL: must be at most {}", format_duration(model::kJoinTokenLifeMax));
  if (body.bootstrap && (body.replace || body.object.kind != model::AclKind::Token)) return error(Code::Invalid, "an ACL bootstrap must create a token");
  MESH_TRY_STATUS(model::rules_of(body.object, {}));
  if (body.person && (body.replace || body.object.kind != model::AclKind::Token || !model::is_person_source(body.person->name)))
    return error(Code::Invalid, "only a new token can belong to a person, whose name begins with person/");
  if (body.person) MESH_TRY_STATUS(model::check_principal(*body.person));
  if (body.object.method) MESH_TRY_STATUS(check_key_source(body.object.method->config));
  return body.object.secret_hash.empty() ? Status() : check_hash("the secret hash", body.object.secret_hash);
}

Status validate_body(const model::AclDeleteCommand& body) { return check_id("the ID", body.id); }
Status validate_body(const model::QueryPutCommand& body) { return model::check_query(body.query); }
Status validate_body(const model::QueryDeleteCommand& body) { return check_id("the ID", body.id); }
Status validate_body(const model::AclModeCommand&) { return {}; }
Status validate_body(const model::LevelRaiseCommand&) { return {}; }
Status validate_body(const model::TimeResetCommand&) { return {}; }
Status validate_body(const model::RootRevokeCommand&) { return {}; }
Status validate_body(const model::RecoverCommand&) { return error(Code::Invalid, "recovery runs offline; use 'meshctl cluster recover'"); }

Status validate_body(const model::AclSecretsCommand& body) {
  if (body.secrets) return {};
  return error(Code::Invalid, "Secrets is required: hashed or readable");
}

Status validate_body(const model::ReplicationPutCommand& body) {
  if (body.mode) return {};
  return error(Code::Invalid, "Replication is required: full, auto or subscriptions");
}

Status validate_body(const model::AutopilotPutCommand& body) {
  const Duration contact = body.autopilot.last_contact_threshold, stable = body.autopilot.server_stabilization_time;
  if (contact < milliseconds(1) || contact > hours(24)) return error(Code::Invalid, "LastContactThreshold: must be 1ms to 24h, for example 2s");
  if (stable < Duration{} || stable > hours(24)) return error(Code::Invalid, "ServerStabilizationTime: must be 0s to 24h, for example 10s");
  if (body.extras && std::max(body.extras->redundancy_zone_tag.size(), body.extras->upgrade_version_tag.size()) > model::kAutopilotTagBytesMax)
    return error(Code::Invalid, "RedundancyZoneTag, UpgradeVersionTag: each may have at most {} bytes", model::kAutopilotTagBytesMax);
  return {};
}

Status validate_body(const model::CaConfigPutCommand& body) {
  if (body.leaf_ttl != Duration{}) MESH_TRY_STATUS(model::check_leaf_ttl(body.leaf_ttl));
  return model::check_ca_config(body.config);
}

Status validate_body(const model::ServerUpdateCommand& body) {
  if (!Uuid::parse(body.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  return check_server_address(body.address);
}

// The peering service validates settings, sites and rows before it builds these five commands.
Status validate_body(const model::PeeringPutCommand& body) {
  if (body.token_life < Duration{} || body.token_life > hours(365 * 24))
    return error(Code::Invalid, "a peering token can be valid for at most 365 days");
  if (!body.token_hash.empty()) MESH_TRY_STATUS(check_hash("the token hash", body.token_hash));
  return check_name("the peer name", body.name);
}
Status validate_body(const model::PeeringEstablishCommand& body) {
  MESH_TRY_STATUS(check_hash("the token hash", body.token_hash));
  return check_name("the peer name", body.name);
}
Status validate_body(const model::PeeringUpdateCommand& body) { return check_name("the peer name", body.name); }
Status validate_body(const model::PeeringDeleteCommand& body) { return check_name("the peer name", body.name); }
Status validate_body(const model::PeerImportCommand& body) { return check_name("the peer name", body.name); }

Status check_external_address(std::string_view address) {
  const std::size_t colon = address.rfind(':');
  const auto port = net::parse_port(address.substr(colon + 1));
  const bool has_host = net::Address::parse(address).ok() || model::is_dns_name(address.substr(0, colon));
  if (colon != std::string_view::npos && has_host && port.ok() && *port != 0) return {};
  return error(Code::Invalid, "a gateway's external address must be HOST:PORT, not \"{}\"", address.substr(0, kAddressBytesMax));
}

Status validate_body(const model::MeshGatewayPutCommand& body) {
  const model::MeshGateway& gateway = body.gateway;
  if (!Uuid::parse(gateway.node_id).ok()) return error(Code::Invalid, "the node ID is not a valid UUID");
  if (body.remove) return {};
  if (const auto parsed = net::Address::parse(gateway.address); !parsed.ok() || parsed->port == 0)
    return error(Code::Invalid, "a gateway's address must be IP:PORT, not \"{}\"", gateway.address.substr(0, kAddressBytesMax));
  if (gateway.external_addresses.size() > model::kMeshGatewayAddressesMax || gateway.linked_peers.size() > model::kPeeringsMax)
    return error(Code::Invalid, "a gateway can have at most {} external addresses and {} peers", model::kMeshGatewayAddressesMax, model::kPeeringsMax);
  for (const std::string& address : gateway.external_addresses) MESH_TRY_STATUS(check_external_address(address));
  for (const std::string& alias : gateway.linked_peers) MESH_TRY_STATUS(check_name("the peer name", alias));
  return {};
}

Status check_migration_item(const model::MigrationItem& item) {
  if (item.remove) return {};
  if (item.acl) {
    MESH_TRY_STATUS(check_id("the ID", item.acl->id));
    MESH_TRY_STATUS(validate_body(model::AclPutCommand{.object = *item.acl}));
    for (const model::AclObjectPtr& fixed : model::built_in_acl())
      if (item.acl->kind == model::AclKind::Policy && fixed->id == item.acl->id)
        return error(Code::Invalid, "the built-in policy {} cannot be replaced", fixed->id);
  }
  if (item.intention) {
    MESH_TRY_STATUS(check_id("the ID", item.intention->id));
    if (model::is_principal_source(item.intention->source)) return error(Code::Invalid, "an intention from Consul cannot name a person or group");
    if (item.intention->protection) return error(Code::Invalid, "an intention from Consul cannot have a Protection");
    MESH_TRY_STATUS(validate_body(model::IntentionUpsertCommand{.intention = *item.intention}));
  }
  if (item.query) {
    MESH_TRY_STATUS(check_id("the ID", item.query->id));
    MESH_TRY_STATUS(model::check_query(*item.query));
  }
  if (item.entry) MESH_TRY_STATUS(validate_body(model::ConfigPutCommand{.entry = *item.entry}));
  if (!item.node) return {};
  // A copy has everything on its node, which can be more than one ordinary registration may contain.
  for (const model::ServiceInstance& service : item.node->services) MESH_TRY_STATUS(check_service(service));
  for (const model::Check& check : item.node->checks) MESH_TRY_STATUS(check_check(check));
  return check_node(item.node->node);
}

Status validate_body(const model::MigrateCommand& body) {
  if (body.items.size() > model::kMigrationItemsMax || body.keys.size() + body.removed_keys.size() > model::kMigrationKeysMax)
    return error(Code::Invalid, "a batch can have at most {} objects and {} keys", model::kMigrationItemsMax, model::kMigrationKeysMax);
  if (body.report && (body.report->phase == model::MigrationPhase::None || encode(*body.report).size() > model::kMigrationReportBytesMax))
    return error(Code::Invalid, "the migration report has no phase or is too large");
  for (const model::KvEntry& entry : body.keys) {
    MESH_TRY_STATUS(validate_body(model::KvCommand{.key = entry.key, .value = entry.value}));
    if (!entry.session.empty() || entry.modify_index == 0 || entry.modify_index >= model::kMigrationIndexOffset)
      return error(Code::Invalid, "an imported key needs a valid index and no session");
  }
  for (const model::MigrationItem& item : body.items) MESH_TRY_STATUS(check_migration_item(item));
  return {};
}

}  // namespace

Status validate(const model::Command& command) {
  // What the log would refuse must not get there: the same checks as at its other end.
  MESH_TRY(checked, model::decode_command(model::encode_command(command)));
  if (!checked.request_id.empty() && checked.request_id.size() != model::kRequestIdBytes) {
    return error(Code::Invalid, "the request ID must be {} bytes long", model::kRequestIdBytes);
  }
  MESH_TRY_STATUS(check_author(checked.by));
  return model::visit_body(checked, [](const auto& body) { return validate_body(body); });
}

}  // namespace mesh::server
