#include "agent/http_api/mesh/intention_batches.h"

#include <algorithm>
#include <initializer_list>
#include <optional>
#include <string_view>

#include "agent/http_api/mesh/fresh_view.h"
#include "agent/http_api/mesh/parts.h"
#include "agent/http_api/routes.h"
#include "model/policy/service_intentions.h"
#include "model/rpc/intention_batch.h"
#include "net/url.h"

namespace mesh::agent {
namespace {

static_assert(model::kPlannedBodyBytesMax == kBodyBytesMax && model::kPlannedBodyValuesMax == kBodyValuesMax);

// A misspelled field would drop a deletion or a condition.
Status check_batch_fields(const JsonValue& object, std::initializer_list<std::string_view> known) {
  if (!object.is_object()) return error(Code::Invalid, "{} where an object is expected", object.describe());
  for (const auto& member : object.members())
    if (std::ranges::count(known, member.first) == 0)
      return error(Code::Invalid, "unknown field {:?}; use {} or {}", member.first, *known.begin(),
                   *(known.end() - 1));
  return {};
}

Result<std::optional<std::uint64_t>> batch_item_cas(const JsonValue& item) {
  const JsonValue& cas = item.at("CAS");
  if (cas.is_null() || cas.unsigned_integer()) return cas.unsigned_integer();
  return error(Code::Invalid, "CAS: {} is not an index", cas.describe());
}

Status add_batch_write(const JsonValue& item, model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(check_batch_fields(item, {"Intention", "CAS"}));
  if (!item.at("Intention").is_object()) return error(Code::Invalid, "Intention: required");
  MESH_TRY(cas, batch_item_cas(item));
  MESH_TRY(rule, intention_from_request(item.at("Intention")));
  rule.id.clear();
  if (rule.destination.empty()) rule.destination = batch.destination;
  batch.writes.push_back({.intention = std::move(rule), .cas = cas});
  return {};
}

Status add_batch_deletion(const JsonValue& item, model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(check_batch_fields(item, {"SourceName", "CAS"}));
  MESH_TRY(cas, batch_item_cas(item));
  batch.deletions.push_back({.source = stored_source_name(item.string_at("SourceName")),
                             .destination = batch.destination,
                             .cas = cas});
  return {};
}

Result<model::IntentionBatchCommand> requested_batch(Call& call) {
  MESH_TRY_STATUS(call.check_datacenter());
  const std::string destination(call.target().query.get("destination").value_or(""));
  if (destination.empty()) return error(Code::Invalid, "required query parameter 'destination' is not set");
  MESH_TRY_STATUS(call.rights().require(model::intentions_to(destination, model::AclAccess::Write)));
  MESH_TRY(cas, call.target().number("cas"));
  MESH_TRY(body, call.json_body());
  MESH_TRY(batch, intention_batch_from(body, destination));
  batch.cas = cas;
  batch.by = user_of(call);
  MESH_TRY_STATUS(check_atomic(call, batch));
  return batch;
}

void write_requested_batch(std::unique_ptr<Call> call) {
  auto batch = requested_batch(*call);
  if (!batch.ok()) return call->fail(batch.error());
  agent::apply(std::move(call), model::make_command(std::move(*batch)));
}

class SteppedWrite {
 public:
  using Ptr = std::unique_ptr<SteppedWrite>;

  SteppedWrite(std::unique_ptr<Call> call, std::vector<model::IntentionBatchCommand> steps,
               net::HttpResponse response)
      : call_(std::move(call)),
        steps_(std::move(steps)),
        response_(std::move(response)),
        destination_(steps_.front().destination),
        index_(index_in(call_->view())) {}

  static void send(Ptr self) {
    Call& call = *self->call_;
    model::IntentionBatchCommand& batch = self->steps_[self->done_];
    batch.cas = self->index_;
    batch.by = user_of(call);
    model::Command command = model::make_command(std::move(batch));
    command.by = user_of(call);
    call.servers().apply(std::move(command), call.caller().token, call.deadline(kWriteTime),
                         [self = std::move(self)](const Result<model::CommandResult>& result) mutable {
                           on_result(std::move(self), result);
                         });
  }

 private:
  static void on_result(Ptr self, const Result<model::CommandResult>& result) {
    if (!result.ok()) return self->fail(result.error());
    if (!result->applied) return self->fail(self->conflict());
    Call& call = *self->call_;
    if (++self->done_ == self->steps_.size()) return call.reply(std::move(self->response_));
    call.parts().catch_up.await(
        result->index, call.deadline(kReadTime),
        [self = std::move(self), written = result->index](const Result<AgentViewPtr>& view) mutable {
          on_view(std::move(self), written, view);
        });
  }

  // A step either changes nothing or raises the entry's index as raise_entry_indexes() does.
  static void on_view(Ptr self, std::uint64_t written, const Result<AgentViewPtr>& view) {
    if (!view.ok()) return self->fail(view.error());
    const std::uint64_t index = self->index_in(**view);
    const bool unchanged = index == self->index_ && index != 0;
    if (!unchanged && index != std::max(written, self->index_ + 1)) return self->fail(self->conflict());
    self->index_ = index;
    send(std::move(self));
  }

  [[nodiscard]] std::uint64_t index_in(const AgentView& view) const {
    return model::entry_index(view.catalog.intentions_to(destination_));
  }
  [[nodiscard]] Error conflict() const {
    return error(Code::Conflict, "{}/{} was modified concurrently; write it again", model::kServiceIntentions,
                 destination_);
  }
  void fail(const Error& why) {
    call_->fail(why.reworded("{} ({} of {} steps were written)", why.message, done_, steps_.size()));
  }

  std::unique_ptr<Call> call_;
  std::vector<model::IntentionBatchCommand> steps_;
  net::HttpResponse response_;
  std::string destination_;
  std::uint64_t index_;  // of the entry, before the next step
  std::size_t done_ = 0;
};

}  // namespace

Result<model::IntentionBatchCommand> intention_batch_from(const JsonValue& body,
                                                          const std::string& destination) {
  MESH_TRY_STATUS(check_batch_fields(body, {"Writes", "Deletions"}));
  model::IntentionBatchCommand batch{.destination = destination};
  for (const auto& [name, list] : body.members()) {
    if (!list.is_null() && !list.is_list())
      return error(Code::Invalid, "{}: {} where a list is expected", name, list.describe());
    const auto add = name == "Writes" ? add_batch_write : add_batch_deletion;
    for (std::size_t i = 0; i < list.items().size(); ++i)
      MESH_TRY_STATUS(add(list.items()[i], batch).context("{}[{}]", name, i));
  }
  MESH_TRY_STATUS(model::check_shape(batch));
  return batch;
}

Status check_atomic(const Call& call, const model::IntentionBatchCommand& batch) {
  // Our own servers must decode the command to pass it on.
  if (call.is_forwarded()) MESH_TRY_STATUS(model::check_atomic(call.parts().catch_up.view()->catalog, {}));
  return model::check_atomic(call.view().catalog, batch);
}

Result<model::PlannedRequest> planned_request(const model::Catalog& catalog,
                                              const model::IntentionBatchCommand& batch) {
  MESH_TRY_STATUS(model::check_atomic(catalog, batch));
  return model::request_for(batch, net::percent_encode(batch.destination, net::Slash::Keep));
}

model::IntentionBatchCommand batch_of(std::span<const model::Command> commands) {
  model::IntentionBatchCommand batch;
  for (const model::Command& command : commands) {
    if (const auto* write = command.intention_upsert()) {
      batch.destination = write->intention.destination;
      batch.writes.push_back({.intention = write->intention, .cas = write->cas});
      batch.writes.back().intention.id.clear();
    } else {
      batch.destination = command.intention_delete()->destination;
      batch.deletions.emplace_back(*command.intention_delete()).by.clear();
    }
  }
  return batch;
}

Result<std::vector<model::IntentionBatchCommand>> split_into_batches(
    const Call& call, std::span<const model::Command> commands) {
  std::vector<model::IntentionBatchCommand> batches;
  std::size_t size = model::kIntentionBatchRulesMax;  // never grows again, which keeps the work linear
  while (!commands.empty()) {
    size = std::min(size, commands.size());
    model::IntentionBatchCommand batch = batch_of(commands.first(size));
    if (const Status fits = check_atomic(call, batch); !fits.ok()) {
      if (size == 1) return fits.error();
      size /= 2;
      continue;
    }
    batches.push_back(std::move(batch));
    commands = commands.subspan(size);
  }
  return batches;
}

void write_in_steps(std::unique_ptr<Call> call, std::vector<model::IntentionBatchCommand> steps,
                    net::HttpResponse response) {
  SteppedWrite::send(std::make_unique<SteppedWrite>(std::move(call), std::move(steps), std::move(response)));
}

void handlers::intention_batch(std::unique_ptr<Call> call) {
  if (has_level(*call, model::kAtomicWritesLevel)) return write_requested_batch(std::move(call));
  // Clients fall back to single writes, so an outdated copy of the level must not decide that.
  with_fresh_view(std::move(call), kWriteTime, write_requested_batch);
}

}  // namespace mesh::agent
