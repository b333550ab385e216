#include "agent/http_api/token_store.h"

#include <utility>

#include "agent/http_api/call.h"
#include "agent/identity/token_file.h"
#include "base/telemetry/log.h"
#include "model/config/saved_tokens.h"

namespace mesh::agent {
namespace {

constexpr std::size_t kTokenWritesMax = 64;

void use_tokens(ApiParts& parts, model::AgentTokens tokens) {
  parts.access.tokens = std::move(tokens);
  if (parts.host.on_dns_token) parts.host.on_dns_token();
}

bool have_different_token(const model::AgentTokens& a, const model::AgentTokens& b) {
  return model::combine_tokens(a, b) != model::combine_tokens(b, a);
}

UniqueFunction<void(Status)> reply_when_saved(std::unique_ptr<Call> call, net::HttpResponse response) {
  return [pending = std::move(call), success = std::move(response)](const Status& saved) mutable {
    if (saved.ok()) return pending->reply(std::move(success));
    pending->fail(
        error(Code::Io, "the change is in effect, but a restart may undo it: {}", saved.error().message));
  };
}

}  // namespace

Result<std::unique_ptr<TokenStore>> TokenStore::open(net::Loop& loop, const model::Config& config) {
  const auto imported = import_consul_tokens(config);
  if (!imported.ok())
    LOG_WARN("any tokens that Consul saved are not imported", {"why", imported.error()},
             {"try", token_import_remedy(config)});
  else if (*imported)
    LOG_INFO("imported the tokens that Consul saved", {"from", config.token_persistence.import_from});
  auto saved = read_saved_tokens(config.data_dir);
  if (!saved.ok())
    return error(saved.error().code, "{}; repair the file, or delete it and set the tokens again",
                 saved.error().message);
  if (have_different_token(*saved, config.tokens))
    LOG_WARN("a token that was set through the API overrides the configured one");
  return std::make_unique<TokenStore>(loop, config.data_dir, std::move(*saved));
}

TokenStore::TokenStore(net::Loop& loop, std::string data_dir, model::AgentTokens tokens)
    : data_dir_(std::move(data_dir)),
      tokens_(std::move(tokens)),
      disk_(loop.ref(), net::WorkerPool::blocking(), {.what = "token changes", .capacity = kTokenWritesMax}) {
}

void TokenStore::save(net::WorkQueue::Ticket ticket, model::AgentTokens tokens,
                      UniqueFunction<void(Status)> done) {
  tokens_ = std::move(tokens);
  disk_.submit(
      std::move(ticket),
      [data_dir = data_dir_, next = tokens_] { return write_saved_tokens(data_dir, next); }, std::move(done));
}

void set_agent_token(std::unique_ptr<Call> call, std::string model::AgentTokens::* token,
                     const std::string& secret) {
  ApiParts& parts = call->parts();
  model::AgentTokens used = parts.access.tokens;
  used.*token = secret;
  if (parts.token_store == nullptr) {
    use_tokens(parts, std::move(used));
    return call->ok();
  }
  if (secret.size() > model::kSavedTokenBytesMax)
    return call->fail(error(Code::Invalid, "Token: exceeds {} bytes", model::kSavedTokenBytesMax));
  auto ticket = parts.token_store->reserve();
  if (!ticket.ok()) return call->fail(ticket.error());
  use_tokens(parts, std::move(used));
  model::AgentTokens saved = parts.token_store->tokens();
  saved.*token = secret;
  parts.token_store->save(std::move(*ticket), std::move(saved), reply_when_saved(std::move(call), {}));
}

void import_agent_tokens(std::unique_ptr<Call> call) {
  ApiParts& parts = call->parts();
  const auto given = model::parse_consul_tokens(call->body());
  if (!given.ok()) return call->fail(given.error());
  if (parts.token_store == nullptr)
    return call->fail(error(Code::Precondition, "token_persistence.enabled is not set on this agent"));
  auto ticket = parts.token_store->reserve();
  if (!ticket.ok()) return call->fail(ticket.error());
  net::HttpResponse response;
  if (have_different_token(parts.token_store->tokens(), *given))
    response.headers.set("X-Mesh-Warning", "a token that this agent had already saved was kept");
  model::AgentTokens saved = model::combine_tokens(parts.token_store->tokens(), *given);
  use_tokens(parts, model::combine_tokens(saved, parts.access.tokens));
  parts.token_store->save(std::move(*ticket), std::move(saved),
                          reply_when_saved(std::move(call), std::move(response)));
}

}  // namespace mesh::agent
