// Commands for the product's state machine, made by hand or drawn. Deterministic; values only.
#pragma once

#include <fmt/core.h>

#include <string>

#include "base/rng.h"
#include "model/rpc/command.h"

namespace mesh {

inline model::RegisterCommand registration(std::string node, std::string service = "", std::string id = "") {
  model::RegisterCommand body;
  body.node.name = std::move(node);
  body.node.address = "10.0.0.1";
  if (service.empty()) return body;
  model::ServiceInstance& instance = body.services.emplace_back();
  instance.name = std::move(service);
  instance.id = id.empty() ? instance.name : std::move(id);
  return body;
}

inline model::KvCommand kv_command(model::KvOp op, std::string key, std::string value = "", std::uint64_t index = 0) {
  model::KvCommand body;
  body.op = op;
  body.key = std::move(key);
  body.value = std::move(value);
  body.index = index;
  return body;
}

// Makes the cluster, if it is the first one.
inline model::InitCommand first_init() {
  model::InitCommand body;
  body.cluster_id = "c0000000-0000-4000-8000-000000000000";
  body.datacenter = "dc1";
  body.domain = "mesh";
  model::SealedKey& keys = body.gossip_key.emplace();
  keys.root_id = model::kGossipKeyId;
  keys.sealed = "first";
  return body;
}

inline model::Command random_registration(Rng& rng, const std::string& node, const std::string& service) {
  model::RegisterCommand body = registration(node, service, rng.below(2) == 0 ? "one" : "");
  if (rng.below(2) == 0) {
    model::Check& check = body.checks.emplace_back();
    check.check_id = fmt::format("c{}", rng.below(2));
    check.service_id = rng.below(2) == 0 ? "" : "one";
  }
  return model::make_command(body);
}

inline model::Command random_grant(Rng& rng, const std::string& source) {
  const std::string destination = fmt::format("s{}", rng.below(2));
  if (rng.below(3) == 0) {
    model::GrantEndCommand body;
    body.source = source;
    body.destination = destination;
    return model::make_command(body);
  }
  model::GrantPutCommand body;
  body.grant.source = source;
  body.grant.destination = destination;
  body.grant.until = WallTime(hours(static_cast<std::int64_t>(rng.below(100))));
  return model::make_command(body);
}

// Entries that name each other's services and subsets, so that some are refused.
inline model::Command random_config_change(Rng& rng) {
  const auto service = [&rng] { return fmt::format("s{}", rng.below(4)); };
  const auto subset = [&rng] { return rng.below(2) == 0 ? std::string() : fmt::format("v{}", rng.below(2)); };
  const auto kind = static_cast<model::ConfigKind>(1 + rng.below(4));
  if (rng.below(3) == 0) {
    model::ConfigDeleteCommand body;
    body.kind = kind;
    body.name = service();
    return model::make_command(body);
  }
  model::ConfigPutCommand body;
  body.cas = rng.below(4) == 0;
  body.entry.kind = kind;
  body.entry.name = service();
  if (kind == model::ConfigKind::ServiceDefaults) body.entry.protocol = model::Protocol::Http;
  if (kind == model::ConfigKind::ServiceResolver && rng.below(3) == 0) body.entry.redirect.service = service();
  else if (kind == model::ConfigKind::ServiceResolver) body.entry.subsets = {{"v0", {}}, {fmt::format("v{}", rng.below(3)), {}}};
  if (kind == model::ConfigKind::ServiceSplitter) {
    model::ServiceSplit& split = body.entry.splits.emplace_back();
    split.weight = 100;
    split.service = service();
    split.service_subset = subset();
    if (rng.below(2) == 0) body.entry.canary.emplace().service = split.service;
    if (body.entry.canary && rng.below(2) == 0) body.entry.canary_status.emplace().weight = static_cast<double>(rng.below(101));
  }
  if (kind == model::ConfigKind::ServiceRouter) {
    model::RouteDestination& to = body.entry.routes.emplace_back().destination;
    to.service = service();
    to.service_subset = subset();
  }
  return model::make_command(body);
}

// Some of its operations fail, after others have written.
inline model::Command random_txn(Rng& rng) {
  model::TxnCommand body;
  for (std::uint64_t left = 1 + rng.below(4); left > 0; --left) {
    const bool of_key = rng.below(3) != 0;
    model::TxnOp& op = body.ops.emplace_back();
    op.verb = static_cast<model::TxnVerb>(rng.below(2) == 0 ? 1 : rng.below(of_key ? 13 : 5));
    op.index = rng.below(2) * rng.below(80);
    if (of_key) op.row.kv = {.key = fmt::format("{}/{}", rng.below(3), rng.below(3)), .value = "t"};
    else op.row.node = {.name = fmt::format("n{}", rng.below(3))};
    if (!of_key && rng.below(2) == 0) op.row.service = {.id = "one", .name = fmt::format("s{}", rng.below(4))};
  }
  return model::make_command(body);
}

// Of few ids, names and secrets, so that some are taken and some links lead nowhere.
inline model::Command random_acl_change(Rng& rng) {
  const auto kind = static_cast<model::AclKind>(rng.below(3));
  const std::string id = fmt::format("a0000000-0000-4000-8000-00000000000{}", rng.below(3));
  if (rng.below(8) == 0) return model::make_command(model::AclModeCommand{static_cast<model::AclMode>(rng.below(3))});
  if (rng.below(4) == 0) return model::make_command(model::AclDeleteCommand{kind, id});
  model::AclPutCommand body{.object = {.kind = kind, .id = id, .description = fmt::format("d{}", rng.below(3))}, .replace = rng.below(2) == 0};
  if (kind != model::AclKind::Token) body.object.name = fmt::format("p{}", rng.below(3));
  if (kind != model::AclKind::Policy && rng.below(2) == 0) body.object.policies = {{.name = fmt::format("p{}", rng.below(3))}};
  if (kind == model::AclKind::Token) body.object.secret_hash = Bytes(32, static_cast<char>('a' + rng.below(3)));
  if (kind == model::AclKind::Token && rng.below(2) == 0) body.life = minutes(1);
  return model::make_command(body);
}

inline model::Command random_autopilot(Rng& rng) {
  model::AutopilotPutCommand body{.autopilot = model::kDefaultAutopilot, .cas = rng.below(2) == 0};
  body.autopilot.min_quorum = rng.below(3);
  return model::make_command(body);
}

// Of few nodes, services and keys, so that commands meet each other's rows. Without request id, time and random bytes.
inline model::Command random_command(Rng& rng) {
  const std::string node = fmt::format("n{}", rng.below(3));
  const std::string service = fmt::format("s{}", rng.below(4));
  const std::string key = fmt::format("{}/{}", rng.below(3), rng.below(3));
  switch (rng.below(13)) {
    case 11:
      return rng.below(8) != 0 ? random_txn(rng) : random_autopilot(rng);
    case 12:
      return rng.below(4) != 0 ? random_acl_change(rng) : model::make_command(model::QueryPutCommand{{.name = service, .selection = {.service = service}}});
    case 0: {
      model::DeregisterCommand body;
      body.node = node;
      if (rng.below(4) != 0) body.service_id = service;
      body.withdraw = rng.below(2) == 0;
      return model::make_command(body);
    }
    case 1: {
      model::CheckUpdateCommand body;
      body.node = node;
      body.check_id = fmt::format("c{}", rng.below(2));
      body.status = static_cast<model::CheckStatus>(rng.below(3));
      return model::make_command(body);
    }
    case 2: {
      if (rng.below(2) == 0) return random_config_change(rng);
      model::IntentionUpsertCommand body;
      body.only_new = service == "s0";
      body.intention.source = service;
      body.intention.destination = fmt::format("s{}", rng.below(4));
      return model::make_command(body);
    }
    case 3: {
      if (rng.below(3) == 0) return random_grant(rng, service);
      model::IntentionDeleteCommand body;
      body.source = service;
      body.destination = fmt::format("s{}", rng.below(4));
      return model::make_command(body);
    }
    case 4:
    case 5:
    case 6: {
      const auto op = static_cast<model::KvOp>(rng.below(5));
      return model::make_command(kv_command(op, op == model::KvOp::DeleteTree ? key.substr(0, 2) : key,
                                            fmt::format("v{}", rng.below(3)), rng.below(80)));
    }
    case 7: {
      if (rng.below(4) == 0) return model::make_command(first_init());
      if (rng.below(3) == 0) return model::make_command(model::LevelRaiseCommand{.level = 2});  // the history begins
      model::GossipKeysCommand body;
      body.sealed.root_id = model::kGossipKeyId;
      body.sealed.sealed = key;
      body.made_from = rng.below(80);
      return model::make_command(body);
    }
    default:
      return random_registration(rng, node, service);
  }
}

}  // namespace mesh
