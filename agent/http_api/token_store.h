// Changes to the agent's tokens through the API, and their persistence if token_persistence.enabled is set.
// API loop only; the file is written on the blocking pool.
#pragma once

#include <memory>
#include <string>

#include "base/function.h"
#include "base/result.h"
#include "model/config/config.h"
#include "net/loop/work_queue.h"

namespace mesh::agent {

class Call;

class TokenStore {
 public:
  // Imports Consul's tokens if that is pending, and reads the file. Blocks. Fails if the file is unusable,
  // because the configured tokens that it overrides may allow more.
  [[nodiscard]] static Result<std::unique_ptr<TokenStore>> open(net::Loop& loop, const model::Config& config);

  TokenStore(net::Loop& loop, std::string data_dir, model::AgentTokens tokens);

  // The tokens that override the configured ones.
  [[nodiscard]] const model::AgentTokens& tokens() const { return tokens_; }

  // A place among the pending writes. Errors: Overloaded.
  [[nodiscard]] Result<net::WorkQueue::Ticket> reserve() { return disk_.reserve({}); }
  // Replaces tokens() immediately. `done` is called once the file is durable, or has failed.
  void save(net::WorkQueue::Ticket ticket, model::AgentTokens tokens, UniqueFunction<void(Status)> done);

 private:
  std::string data_dir_;
  model::AgentTokens tokens_;
  net::WorkQueue disk_;
};

// The change takes effect even if it cannot be saved, so that a full disk does not prevent withdrawing a
// token.
void set_agent_token(std::unique_ptr<Call> call, std::string model::AgentTokens::* token,
                     const std::string& secret);

// Takes the contents of Consul's acl-tokens.json. Tokens that are already saved are kept. Without persistence
// it fails, because Consul would have ignored that file too.
void import_agent_tokens(std::unique_ptr<Call> call);

}  // namespace mesh::agent
