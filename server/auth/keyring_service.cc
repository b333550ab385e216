#include "server/auth/keyring_service.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/text/base64.h"
#include "base/telemetry/log.h"
#include "gossip/driver_key.h"
#include "model/cluster/gossip_keys.h"
#include "net/crypto/crypto.h"
#include "server/state/members.h"

namespace mesh::server {

namespace {

constexpr DecodeLimits kKeyringMax{.size_max = 16 * 1024, .memory_max = 256 * 1024};
constexpr std::size_t kHostsListedMax = 5;

std::uint32_t id_of_key(const Bytes& key) { return gossip::key_id(key).value(); }

std::vector<std::uint32_t> ids_of(const Bytes& keys) {
  std::vector<std::uint32_t> out;
  for (const Bytes& key : model::split_gossip_keys(keys)) out.push_back(id_of_key(key));
  return out;
}

std::string id_text(std::uint32_t id) { return fmt::format("{:08x}", id); }

bool has(const std::vector<std::uint32_t>& ids, std::uint32_t id) { return std::find(ids.begin(), ids.end(), id) != ids.end(); }

// Consul also accepts 16- and 24-byte keys. They are padded with their hash, so a listing can recover them.
constexpr std::size_t kShortKeyBytes[] = {16, 24};

Bytes padded_key(const Bytes& key) {
  return (key + net::sha256("meshd gossip key " + key)).substr(0, model::kGossipKeyBytes);
}

Bytes key_as_installed(const Bytes& key) {
  for (const std::size_t size : kShortKeyBytes)
    if (padded_key(key.substr(0, size)) == key) return key.substr(0, size);
  return key;
}

// By the id of one that is there, or as it is.
Result<Bytes> key_named(const std::string& text, const Bytes& keys) {
  for (Bytes& key : model::split_gossip_keys(keys)) {
    if (id_text(id_of_key(key)) == text) return std::move(key);
  }
  const Result<Bytes> key = base64_decode(text);
  if (key.ok() && key->size() == model::kGossipKeyBytes) return *key;
  if (key.ok() && std::ranges::count(kShortKeyBytes, key->size()) != 0) return padded_key(*key);
  return error(Code::Invalid, "Key: must be 16, 24 or {} bytes in base64 or the ID of an installed key; 'meshctl keyring install' generates a key",
               model::kGossipKeyBytes);
}

Result<Caller> authorize_keyring(const State& state, const net::RpcPeer& peer,
                                 const model::KeyringRequest& message) {
  const bool reads = message.op == model::KeyringOp::List;
  return authorized(state, peer, message.token, reads ? Wish::ReadKeyring : Wish::ManageKeyring);
}

// To remove a key again would find none.
bool removes_no_key(const Bytes& request) {
  const auto message = decode<model::KeyringRequest>(request, kKeyringMax);
  return message.ok() && message->op != model::KeyringOp::Remove;
}

}  // namespace

KeyringService::KeyringService(ServiceParts parts, Duration settle_max)
    : parts_(std::move(parts)), settle_max_(settle_max), timer_(parts_.loop, [this] { look(); }) {}

void KeyringService::serve(RpcService& rpc) {
  // A follower may have applied the change, and told the caller of it, before the leader has.
  rpc.add<model::GossipKeysRequest>(
      {model::kGossipKeysPath, {Wish::HaveGossipKeys, Freshness::Current}, retry_safe, rpc.leader(), kKeyringMax},
      this, &KeyringService::gossip_keys);
  rpc.add<model::KeyringRequest>(
      {model::kKeyringPath, {authorize_keyring, Freshness::Local}, removes_no_key, rpc.leader(), kKeyringMax},
      this, &KeyringService::keyring);
}

// All of them, as in model/cluster/gossip_keys.h.
Result<Bytes> KeyringService::keys() const {
  if (!parts_.host.serves()) return error(Code::Unavailable, "this server is not the leader");
  const model::SealedKey* sealed = parts_.state().sealed_key(model::kGossipKeyId);
  if (sealed == nullptr) return error(Code::Precondition, "this cluster has no gossip keys");
  if (!parts_.ca.has_key()) return error(Code::Precondition, "cannot decrypt the gossip keys: this server has no ca.key in its data directory");
  return parts_.ca.open(*sealed).context("while decrypting the gossip keys");
}

// --- hosts

Result<model::GossipKeysResponse> KeyringService::gossip_keys(Request<model::GossipKeysRequest>& request) {
  model::GossipKeysRequest& message = request.message;
  MESH_TRY(all, keys());
  const std::string node = request.peer.kind == net::RpcPeer::Kind::Local ? message.node_id.text() : request.peer.id;
  message.held.resize(std::min(message.held.size(), model::kGossipKeysMax));
  if (parts_.state().member(node) != nullptr) told_[node] = std::move(message.held);
  model::GossipKeysResponse response;
  response.keys = std::move(all);
  return response;
}

std::string KeyringService::fault_of(const model::Member& member, const KeyIds& wanted) const {
  if (is_down(parts_.state(), member.node_id)) return "is unreachable; it will fetch the keys when it reconnects";
  const auto told = told_.find(member.node_id.text());
  if (told == told_.end() || told->second.empty()) return "has not reported its keys yet";
  const KeyIds& held = told->second;
  for (const std::uint32_t id : wanted) {
    if (!has(held, id)) return "lacks key " + id_text(id);
  }
  for (const std::uint32_t id : held) {
    if (!has(wanted, id)) return "still has key " + id_text(id);
  }
  return held.front() == wanted.front() ? "" : "still uses key " + id_text(held.front());
}

std::vector<model::KeyringNode> KeyringService::nodes(const KeyIds& wanted) const {
  std::vector<model::KeyringNode> out;
  parts_.state().members().each({}, [&](const Bytes&, const model::Member& member) {
    if (!member.revoked_at) out.push_back({member.name, member.node_id, fault_of(member, wanted)});
  });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return out;
}

// Hosts that live and do not have the keys as they are, each with its fault.
std::vector<std::string> KeyringService::behind() const {
  std::vector<std::string> out;
  const Result<Bytes> all = keys();
  if (!all.ok()) return {all.error().message};
  for (const model::KeyringNode& node : nodes(ids_of(*all))) {
    if (!node.fault.empty() && !is_down(parts_.state(), node.id)) out.push_back(node.name + " " + node.fault);
  }
  return out;
}

// --- operators

void KeyringService::keyring(Request<model::KeyringRequest>& request, net::RpcReply reply) {
  const bool lists = request.message.op == model::KeyringOp::List;
  Result<Bytes> all = keys();
  if (all.ok() && !lists) all = changed(request.message, *all);  // what is impossible is told at once
  if (!all.ok()) return reply.finish(all.error());
  if (waiting_.size() >= kWorkMax)
    return reply.finish(error(Code::Overloaded, "too many keyring operations in flight (limit {}); retry later", kWorkMax));
  Work work{std::move(request.message), std::move(reply)};
  if (work.asked.op == model::KeyringOp::Install) return change(std::move(work));
  settle(std::move(work), lists ? &KeyringService::answer : &KeyringService::change);
}

// Goes on when every host that lives has the keys as they are, or after settle_max_.
void KeyringService::settle(Work work, Next next) {
  if (behind().empty()) return (this->*next)(std::move(work));
  waiting_.push_back({std::move(work), parts_.loop.now() + settle_max_, next});
  if (timer_.deadline() == kNever) timer_.start_after(kLook);
}

void KeyringService::look() {
  const bool settled = behind().empty();
  std::list<Waiting> over;
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    const auto each = next++;
    if (settled || parts_.loop.now() >= each->until) over.splice(over.end(), waiting_, each);
  }
  for (Waiting& each : over) (this->*each.next)(std::move(each.work));
  if (!waiting_.empty()) timer_.start_after(kLook);
}

Result<Bytes> KeyringService::changed(const model::KeyringRequest& asked, const Bytes& keys) const {
  MESH_TRY(key, key_named(asked.key, keys));
  switch (asked.op) {
    case model::KeyringOp::Install: return model::with_gossip_key(keys, key);
    case model::KeyringOp::Use: return model::with_primary_gossip_key(keys, key);
    case model::KeyringOp::Remove: return model::without_gossip_key(keys, key);
    case model::KeyringOp::List: break;
  }
  return keys;
}

void KeyringService::change(Work work) {
  const auto make = [&]() -> Result<model::GossipKeysCommand> {
    MESH_TRY(before, keys());
    MESH_TRY(after, changed(work.asked, before));
    model::GossipKeysCommand command;
    if (after == before) return command;
    std::vector<std::string> late = behind();
    if (work.asked.op != model::KeyringOp::Install && !work.asked.force && !late.empty()) {
      late.resize(std::min(late.size(), kHostsListedMax));
      return error(Code::Precondition, "this would disconnect live hosts: {}; wait and check 'meshctl keyring list', or use --force (the hosts recover when they reach a server)",
                   fmt::join(late, ", ")).because(ErrorCause::GossipKeyPending);
    }
    command.made_from = parts_.state().sealed_key(model::kGossipKeyId)->modify_index;
    command.sealed = parts_.ca.seal(model::kGossipKeyId, after);
    return command;
  };
  Result<model::GossipKeysCommand> command = make();
  if (!command.ok()) return work.reply.finish(std::move(command).error());
  if (command->sealed.sealed.empty()) return settle(std::move(work), &KeyringService::answer);
  parts_.propose(model::make_command(std::move(*command)), [this, work = std::move(work)](const Result<Bytes>& result) mutable {
    const Status done = status_of(result);
    if (!done.ok()) return work.reply.finish(done.error());
    LOG_INFO("the gossip keys were changed", {"what", enum_text(work.asked.op)});
    settle(std::move(work), &KeyringService::answer);
  });
}

void KeyringService::answer(Work work) {
  const Result<Bytes> all = keys();
  if (!all.ok()) return work.reply.finish(all.error());
  model::KeyringResponse response;
  response.nodes = nodes(ids_of(*all));
  for (const Bytes& key : model::split_gossip_keys(*all)) {
    model::KeyringKey& row = response.keys.emplace_back();
    const std::uint32_t id = id_of_key(key);
    row.id = id_text(id);
    row.key = base64_encode(key_as_installed(key));
    for (const model::KeyringNode& node : response.nodes) {
      const auto told = told_.find(node.id.text());
      if (told == told_.end() || is_down(parts_.state(), node.id)) continue;
      row.nodes += has(told->second, id) ? 1 : 0;
      row.users += !told->second.empty() && told->second.front() == id ? 1 : 0;
    }
  }
  work.reply.finish(encode(response));
}

}  // namespace mesh::server
