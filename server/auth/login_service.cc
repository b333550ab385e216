#include "server/auth/login_service.h"

#include "base/telemetry/log.h"
#include "net/loop/loop.h"
#include "server/auth/token_secret_service.h"
#include "server/rpc/validate.h"

namespace mesh::server {

struct LoginService::Login {
  net::RpcReply reply;
  model::LoginRequest asked{};
  JsonWebToken token{};  // borrows from `asked`
  model::AclObjectPtr method{};
  std::string node{};  // name of the one whose agent asks
};

namespace {

constexpr DecodeLimits kLoginMax{.size_max = 2 * kJwtBytesMax};

Error login_failure(std::string_view method, std::string_view node, const Error& why) {
  LOG_INFO("login denied", {"method", method}, {"node", node}, {"why", why});
  const bool of_token = why.code == Code::Unauthenticated || why.code == Code::Denied || why.code == Code::Invalid;
  return of_token ? error(Code::Denied, "Permission denied: login failed: {}", why.message) : why;
}

}  // namespace

void LoginService::serve(RpcService& rpc) {
  const auto rejected = [](const Error& why) { return login_failure({}, {}, why); };
  rpc.add<model::LoginRequest>(
      {model::kLoginPath, Wish::CheckToken, retry_safe, rpc.leader(), kLoginMax, rejected},
      this, &LoginService::start);
}

void LoginService::start(Request<model::LoginRequest>& request, net::RpcReply reply) {
  auto login = std::make_unique<Login>(Login{std::move(reply), std::move(request.message)});
  Login& same = *login;
  if (const model::Member* member = parts_.state().member(request.peer.id.empty() ? parts_.node_id : request.peer.id)) same.node = member->name;
  if (const Status good = read(same); !good.ok()) return finish(same, good);
  keys_of(same.method).check_signature(same.token, [this, login = std::move(login)](const Status& verified) { finish(*login, verified); });
}

// What costs least comes first.
Status LoginService::read(Login& login) {
  login.method = parts_.state().catalog().acl_named(model::AclKind::AuthMethod, login.asked.method);
  if (login.method == nullptr) return error(Code::Unauthenticated, "there is no such auth method");
  MESH_TRY(token, parse_jwt(login.asked.bearer));
  login.token = std::move(token);
  MESH_TRY_STATUS(model::check_claims(login.method->method->config, login.token, parts_.clock.now()));
  return count();
}

Status LoginService::count() {
  if (parts_.loop.now() >= counted_since_ + seconds(1)) counted_since_ = parts_.loop.now(), counted_ = 0;
  return ++counted_ <= kLoginsPerSecond ? Status() : error(Code::Overloaded, "login rate limit exceeded ({} per second); retry later", kLoginsPerSecond);
}

// Those of methods that have changed go.
LoginKeys& LoginService::keys_of(const model::AclObjectPtr& method) {
  std::erase_if(keys_, [this](const auto& one) { return parts_.state().catalog().acl_object(model::AclKind::AuthMethod, one.first) != one.second->method(); });
  std::unique_ptr<LoginKeys>& keys = keys_[method->id];
  if (keys == nullptr) keys = std::make_unique<LoginKeys>(parts_.loop, fetching_, method);
  return *keys;
}

Result<model::Command> LoginService::command_of(const Login& login) const {
  const model::Catalog& catalog = parts_.state().catalog();
  if (catalog.acl_object(model::AclKind::AuthMethod, login.method->id) != login.method) return error(Code::Unavailable, "the auth method changed during the login; retry");
  MESH_TRY(token, model::bound_token(catalog, *login.method, login.token.claims));
  token.secret_hash = login.asked.secret_hash;
  token.description = "token created via login";
  for (const auto& [key, value] : login.asked.meta) token.description += fmt::format(", {}={}", key, value);
  MESH_TRY(rules, model::rules_of(token, catalog.cluster()->datacenter));
  token.rules = std::move(rules);
  model::Command command = model::make_command(model::AclPutCommand{.object = std::move(token), .life = login.method->method->token_life, .secret = login.asked.secret});
  command.request_id = login.asked.secret_hash.substr(0, model::kRequestIdBytes);
  command.by = fmt::format("a login by {} on {}", login.method->name, login.node);
  MESH_TRY_STATUS(validate(command));
  MESH_TRY_STATUS(seal_token_secrets(parts_.ca, catalog, command));
  return command;
}

void LoginService::finish(Login& login, const Status& verified) {
  auto command = verified.ok() ? command_of(login) : verified.error();
  if (command.ok()) return parts_.propose(std::move(*command), [reply = std::move(login.reply)](Result<Bytes> result) mutable { reply.finish(std::move(result)); });
  login.reply.finish(login_failure(login.asked.method, login.node, command.error()));
}

}  // namespace mesh::server
