// Writes the planned intentions of `meshctl apply`, with one atomic request for each destination. Main
// thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>

#include "cli/client.h"
#include "model/names.h"
#include "model/rpc/command.h"

namespace mesh::cli {

using EntryIndexes = std::map<std::string, std::uint64_t, model::NameLess>;  // by destination

// The ModifyIndex of these service-intentions entries; 0 for a missing one. Read it before the intentions.
[[nodiscard]] Result<EntryIndexes> entry_indexes(Client& client, const std::set<std::string>& destinations);

class IntentionWriter {
 public:
  // `stored` has the rules that the plan is based on, and outlives the writer. The first write to each
  // destination in `indexes` requires that none of its rules has changed.
  IntentionWriter(Client& client, std::span<const model::Intention> stored, EntryIndexes indexes);

  // Both lists are in the order for single writes, which older agents and servers need. Errors: Conflict if
  // the plan is outdated, or those of the agent.
  [[nodiscard]] Status write(std::span<const model::Intention> rules,
                             std::span<const model::Intention> deleted);

  // Whether this pair was written or deleted, also by a write() that failed afterwards.
  [[nodiscard]] bool is_done(const model::Intention& rule) const;

 private:
  Status write_batch(const model::IntentionBatchCommand& batch);
  Result<bool> accepts_batches(const std::string& destination);
  Status write_in_parts(const model::IntentionBatchCommand& batch);
  Status write_singly(const model::IntentionBatchCommand& batch);
  Status confirm_entry(const model::IntentionBatchCommand& batch);

  Client& client_;
  std::span<const model::Intention> stored_;
  EntryIndexes indexes_;
  std::optional<bool> accepts_batches_;  // empty until the agent was asked
  std::set<std::string, model::NameLess> done_;
};

// Reads the rule of this pair, passes it (or null) to `edit`, and writes the JSON that this returns unless
// the rule has changed meanwhile. In that case it starts again, a few times.
using EditIntention = UniqueFunction<Result<std::string>(const model::Intention*)>;
[[nodiscard]] Status edit_intention(Client& client, const std::string& source, const std::string& destination,
                                    EditIntention edit);

}  // namespace mesh::cli
