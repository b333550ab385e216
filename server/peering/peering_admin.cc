#include "server/peering/peering_admin.h"

#include "base/clock.h"
#include "base/text/time_text.h"
#include "model/names.h"
#include "model/peering/peer_messages.h"
#include "model/peering/site_validation.h"
#include "net/crypto/crypto.h"
#include "server/peering/site.h"
#include "server/rpc/policy_change.h"
#include "server/rpc/validate.h"
#include "server/rpc/watch_hub.h"
#include "server/state/levels.h"

namespace mesh::server {

namespace {

constexpr Duration kAllGatewaysWait = seconds(1);
constexpr Duration kFirstGatewayWait = seconds(3);
// A deletion ends trust in the peer, so it is announced first. An unreachable peer delays it this long.
constexpr Duration kGoodbyeTimeout = milliseconds(400);

Permission peering_permission(Wish wish, model::Need need) {
  return {[wish, need](const State& state, const AnyRequest& request) -> Result<Caller> {
            MESH_TRY(caller, authorized(state, request.peer, request.token(), wish));
            MESH_TRY_STATUS(caller.rights.require(need));
            return caller;
          },
          Freshness::Local};
}

// Applies a command to a copy of the state.
Status try_peering_command(StateMachine machine, raft::Index index, model::Command command) {
  machine.set_observer(nullptr);
  command.time = wall_now();
  command.random = net::random_bytes(model::kCommandRandomBytes);
  return status_of(Result<Bytes>(machine.apply(index, model::encode_command(command)).result));
}

}  // namespace

PeeringAdmin::PeeringAdmin(ServiceParts parts, PeeringService& peers, WatchHub& watches)
    : parts_(std::move(parts)),
      peers_(peers),
      watches_(watches),
      token_timer_(parts_.loop, [this] { finish_tokens(); }) {}

void PeeringAdmin::serve(RpcService& rpc) {
  using W = model::PeeringWriteRequest;
  using R = model::PeeringReadRequest;
  const model::Need change = by_rule(to_write(model::AclResource::Peering));
  const auto may_trust = peering_permission(Wish::ManageTokens, change);
  const auto may_write = peering_permission(Wish::ReadCatalog, change);
  const auto may_read = peering_permission(Wish::ReadCatalog, to_read(model::AclResource::Peering));
  Destination& leader = rpc.leader();
  const DecodeLimits limits = model::kPeerDecodeLimits;
  rpc.add<W>({model::kPeeringTokenPath, may_trust, retry_safe, leader, limits}, this,
             &PeeringAdmin::generate_token);
  rpc.add<W>({model::kPeeringEstablishPath, may_trust, retry_safe, leader, limits}, this,
             &PeeringAdmin::establish);
  rpc.add<W>({model::kPeeringUpdatePath, may_trust, retry_safe, leader, limits}, this, &PeeringAdmin::update);
  rpc.add<W>({model::kPeeringDeletePath, may_write, retry_safe, leader, limits}, this, &PeeringAdmin::remove);
  rpc.add<R>({model::kPeeringStatusPath, may_read, retry_safe, leader, limits}, this, &PeeringAdmin::status);
  // Not retried, so that an unreachable peer fails the request immediately.
  rpc.add<R>({model::kPeeringBarrierPath, Wish::ReadCatalog, retry_unsafe, leader, limits}, this,
             &PeeringAdmin::barrier);
}

Result<model::PeeringPutCommand> PeeringAdmin::prepare_put(const model::PeeringWriteRequest& request) const {
  model::PeeringPutCommand body;
  MESH_TRY_STATUS(check_level(parts_.state(), model::make_command(body)));
  if (request.settings) MESH_TRY_STATUS(model::validate_peering_settings(*request.settings));
  body.name = request.name;
  body.settings = request.settings;
  body.kept_settings = request.kept_settings;
  if (const model::Peering* existing = catalog().peering(request.name)) {
    body.name = existing->name;
    body.id = existing->id;
  }
  return body;
}

void PeeringAdmin::generate_token(Write& request, net::RpcReply reply) {
  auto body = prepare_put(request.message);
  if (!body.ok()) return reply.finish(body.error());
  body->token_life = request.message.ttl.value_or(model::kPeeringTokenTtl);
  if (body->token_life < seconds(1) || body->token_life > model::kPeeringTokenTtlMax)
    return reply.finish(error(Code::Invalid, "TTL {} is out of range; use 1s to {}",
                              format_duration(body->token_life),
                              format_duration(model::kPeeringTokenTtlMax)));
  PendingToken pending{{}, body->name, {}, std::move(reply)};
  pending.token.secret = net::random_bytes(model::kPeeringSecretBytes);
  body->token_hash = net::sha256(pending.token.secret);
  model::Command command = model::make_command(std::move(*body));
  command.by = author_of(request);
  parts_.propose(std::move(command), [this, token = std::move(pending)](const Result<Bytes>& result) mutable {
    if (const Status stored = status_of(result); !stored.ok()) return token.reply.finish(stored.error());
    token.since = parts_.loop.now();
    tokens_.push_back(std::move(token));
    finish_tokens();
  });
}

void PeeringAdmin::finish_tokens() {
  for (auto it = tokens_.begin(); it != tokens_.end();)
    it = finish_token(*it) ? tokens_.erase(it) : std::next(it);
  if (!tokens_.empty()) token_timer_.start_after(milliseconds(100));
}

bool PeeringAdmin::finish_token(PendingToken& pending) {
  const model::Peering* peering = catalog().peering(pending.name);
  if (peering == nullptr || !peering->token_expires_at ||
      peering->token_hash != net::sha256(pending.token.secret)) {
    pending.reply.finish(error(Code::Conflict, "peering {} was changed concurrently; retry", pending.name));
    return true;
  }
  const Duration waited = parts_.loop.now() - pending.since;
  const auto listens = [&](const model::Server* server) {
    return catalog().mesh_gateway(server->node_id) != nullptr;
  };
  if (waited < kAllGatewaysWait && !std::ranges::all_of(catalog().servers(), listens)) return false;
  pending.token.site = brief_site(catalog(), peering->settings);
  if (pending.token.site.gateways.empty()) {
    if (waited < kFirstGatewayWait) return false;
    pending.reply.finish(
        error(Code::Precondition, "no mesh gateway is listening; check the server logs, then retry"));
    return true;
  }
  pending.token.peering_id = peering->id;
  pending.token.expires_at = *peering->token_expires_at;
  model::PeeringWriteResponse response = written();
  response.peering_token = model::format_peering_token(pending.token);
  response.expires_at = pending.token.expires_at;
  pending.reply.finish(encode(response));
  return true;
}

// Finds local objections before the token is spent.
Result<model::PeeringPutCommand> PeeringAdmin::prepare_join(const model::PeeringWriteRequest& request) const {
  MESH_TRY(body, prepare_put(request));
  MESH_TRY(token, model::parse_peering_token(request.peering_token));
  if (token.expires_at <= wall_now())
    return error(Code::Invalid, "the peering token has expired; generate a new one");
  MESH_TRY(remote, keyed_site(catalog(), std::move(token.site)).context("invalid peering token"));
  body.remote = std::move(remote);
  MESH_TRY_STATUS(
      try_peering_command(parts_.machine, parts_.host.core().applied() + 1, model::make_command(body)));
  return body;
}

// Nothing is stored unless the peer accepts. If the local write then fails, the same token works again.
void PeeringAdmin::establish(Write& request, net::RpcReply reply) {
  auto body = prepare_join(request.message);
  if (!body.ok()) return reply.finish(body.error());
  if (const model::Peering* existing = catalog().peering(body->name))
    request.message.settings =
        model::merge_peering_settings(existing->settings, body->settings, body->kept_settings);
  call_thread(kPeeringJoinPath, encode(request.message), request.deadline,
              [this, put = std::move(*body), author = author_of(request),
               done = std::move(reply)](const Result<Bytes>& response) mutable {
                if (!response.ok()) return done.finish(response.error());
                put.remote = decode<model::KeyedPeerSite>(*response).value();  // encoded by PeerJoin
                write(model::make_command(std::move(put)), std::move(author), std::move(done));
              });
}

void PeeringAdmin::update(Write& request, net::RpcReply reply) {
  auto body = prepare_put(request.message);
  if (!body.ok()) return reply.finish(body.error());
  if (body->id.empty()) return reply.finish(error(Code::NotFound, "peering {} does not exist", body->name));
  if (!request.message.root.empty()) {
    auto remote = site_with_root(catalog(), *catalog().peering(body->name), request.message.root, wall_now());
    if (!remote.ok()) return reply.finish(remote.error());
    body->remote = std::move(*remote);
  }
  write(model::make_command(std::move(*body)), author_of(request), std::move(reply));
}

void PeeringAdmin::remove(Write& request, net::RpcReply reply) {
  const model::Peering* peering = catalog().peering(request.message.name);
  if (peering == nullptr) return reply.finish(encode(written()));
  await(
      [&](net::RpcChannel::OnReply on_reply) {
        return peers_.call(peering->name, {model::kPeerGoodbyePath}, {}, parts_.loop.now() + kGoodbyeTimeout,
                           std::move(on_reply));
      },
      [this, body = model::PeeringDeleteCommand{peering->name, peering->id}, author = author_of(request),
       done = std::move(reply)](const Result<Bytes>&) mutable {
        write(model::make_command(body), std::move(author), std::move(done));
      });
}

void PeeringAdmin::status(Read& request, net::RpcReply reply) {
  if (catalog().peering_rows().size() == 0) return reply.finish(encode(model::PeeringStatusResponse{}));
  call_thread(
      model::kPeeringStatusPath, request.message.name, request.deadline,
      [done = std::move(reply)](Result<Bytes> response) mutable { done.finish(std::move(response)); });
}

void PeeringAdmin::barrier(Read& request, net::RpcReply reply) {
  if (catalog().peering(request.message.name) == nullptr)
    return reply.finish(error(Code::NotFound, "peering {} does not exist", request.message.name));
  call_thread(model::kPeeringBarrierPath, request.message.name, request.deadline,
              [this, done = std::move(reply)](Result<Bytes> response) mutable {
                watches_.announce(catalog().index());
                done.finish(std::move(response));
              });
}

std::string PeeringAdmin::author_of(const Write& request) const {
  const std::string& user = request.message.by;
  const bool valid = model::text_fault(user, kDescriptionBytesMax).empty();
  return change_author(parts_.state(), request.caller, parts_.node_id, valid ? user : std::string());
}

void PeeringAdmin::write(model::Command command, std::string author, net::RpcReply reply) {
  command.by = std::move(author);
  parts_.propose(std::move(command), [this, done = std::move(reply)](const Result<Bytes>& result) mutable {
    if (const Status stored = status_of(result); !stored.ok()) return done.finish(stored.error());
    done.finish(encode(written()));
  });
}

// The agent waits for the index, even if no row that it watches has changed.
model::PeeringWriteResponse PeeringAdmin::written() {
  model::PeeringWriteResponse response;
  response.index = catalog().index();
  watches_.announce(response.index);
  return response;
}

void PeeringAdmin::await(UniqueFunction<std::unique_ptr<net::RpcCall>(net::RpcChannel::OnReply)> start,
                         net::RpcChannel::OnReply then) {
  const auto slot = calls_.emplace(calls_.end());
  *slot = start([this, slot, next = std::move(then)](Result<Bytes> response) mutable {
    next(std::move(response));
    calls_.erase(slot);
  });
}

void PeeringAdmin::call_thread(std::string_view path, Bytes body, MonoTime deadline,
                               net::RpcChannel::OnReply then) {
  deadline = std::min(deadline, parts_.loop.now() + model::kPeeringEstablishTimeout);
  await(
      [&](net::RpcChannel::OnReply on_reply) {
        return peers_.call_thread({path}, std::move(body), deadline, deadline, std::move(on_reply));
      },
      std::move(then));
}

}  // namespace mesh::server
