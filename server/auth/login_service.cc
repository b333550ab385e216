#include "server/auth/login_service.h"

#include "server/auth/login_command.h"

namespace mesh::server {

struct LoginService::Login {
  net::RpcReply reply;
  model::LoginRequest asked{};
  std::string node{};  // name of the one whose agent asks
};

namespace {

constexpr DecodeLimits kLoginMax{.size_max = 2 * kJwtBytesMax};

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
  same.node = login_node(parts_, request.peer);
  verifier_.verify(same.asked.method, same.asked.bearer, [this, login = std::move(login)](const Result<VerifiedJwt>& jwt) { finish(*login, jwt); });
}

Result<model::Command> LoginService::command_of(const Login& login, const VerifiedJwt& jwt) const {
  model::AclObject token{.description = model::login_description("login", login.asked.meta), .secret_hash = login.asked.secret_hash};
  MESH_TRY(command, login_command(parts_, jwt.method, jwt.claims, {.object = std::move(token), .secret = login.asked.secret}, login.node));
  command.request_id = login.asked.secret_hash.substr(0, model::kRequestIdBytes);
  return command;
}

void LoginService::finish(Login& login, const Result<VerifiedJwt>& jwt) {
  auto command = jwt.ok() ? command_of(login, *jwt) : jwt.error();
  if (command.ok()) return parts_.propose(std::move(*command), [reply = std::move(login.reply)](Result<Bytes> result) mutable { reply.finish(std::move(result)); });
  login.reply.finish(login_failure(login.asked.method, login.node, command.error()));
}

}  // namespace mesh::server
