#include "server/kv/kv_reads.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/mutant.h"
#include "model/acl/permit.h"
#include "model/rpc/txn.h"
#include "server/fsm/apply.h"
#include "server/rpc/authorize.h"

namespace mesh::server {

namespace {

constexpr std::size_t kEntryOverhead = 64;  // at most: the numbers and lengths of an entry

bool is_of_sessions(const model::KvReadRequest& request) { return request.subject != model::KvSubject::Keys && request.subject != model::KvSubject::Txn; }
bool is_below(const model::KvReadRequest& request) { return request.recurse || request.keys_only || request.subject != model::KvSubject::Keys; }

// Whether the answer may be another one now. A row that went does not say of which node it was.
bool concerns(const model::RowChange& row, const model::KvReadRequest& request) {
  if (!is_of_sessions(request)) return row.table_id == model::kTableKv && row.key.starts_with(request.key);
  return row.table_id == model::kTableSessions && (request.subject != model::KvSubject::Session || row.key == request.key);
}

// Whether the client waits with the ModifyIndex that the key had in Consul and still has.
bool has_imported_version(const State& state, const model::KvReadRequest& request) {
  if (is_below(request) || request.min_index >= index_offset(state.catalog().cluster())) return false;
  const KvRow* row = state.kv().find(request.key);
  return row != nullptr && row->modify_index() == request.min_index;
}

Result<model::Rights> reader_rights(const State& state, const model::KvReadRequest& request) {
  if (request.peering_id.empty()) return rights_of(state, request.token);
  MESH_TRY(caller, sibling_caller(state, request.peering_id, request.token));
  return std::move(caller.rights);
}

Result<model::Rights> rights_for(const State& state, const model::KvReadRequest& request) {
  MESH_TRY(rights, reader_rights(state, request));
  MESH_TRY_STATUS(model::permit(rights, state.catalog(), request));
  return rights;
}

Status check_size(std::size_t bytes, const model::KvReadRequest& request) {
  if (bytes <= net::kRpcMessageBytesMax) return {};
  return error(Code::Invalid, "the entries under \"{}\" total {} bytes, but the response limit is {}; request a longer prefix{}", request.key, bytes,
               net::kRpcMessageBytesMax, request.keys_only ? "" : " or only the keys");
}

std::size_t bytes_of(const model::Session& session) {
  std::size_t out = 4 * kEntryOverhead + session.name.size();
  for (const std::string& check : model::check_ids(session)) out += kEntryOverhead + check.size();
  return out;
}

// As they are shown: a session names its node.
Result<std::vector<model::Session>> sessions_of(const State& state, const model::KvReadRequest& request, model::Rights& rights) {
  std::vector<model::Session> out;
  std::size_t bytes = 0;
  const auto add = [&](const model::Session& session) {
    if (!rights.shows(need_of(state, session, model::AclAccess::Read))) return;
    bytes += bytes_of(session);
    if (bytes > net::kRpcMessageBytesMax) return;
    model::Session& shown = out.emplace_back(session);
    const model::Node* node = state.catalog().node(session.node_id);
    if (node != nullptr) shown.node = node->name;
  };
  if (request.subject == model::KvSubject::Sessions) {
    state.sessions().rows().each({}, [&](const Bytes&, const model::Session& session) { add(session); });
  } else if (request.subject == model::KvSubject::Session) {
    if (const model::Session* session = state.sessions().find(request.key)) add(*session);
  } else {
    const model::Node* named = state.catalog().find_node(request.key);
    for (const std::string& id : state.sessions().on_node(named == nullptr ? request.key : named->id.text())) add(*state.sessions().find(id));
  }
  if (bytes > net::kRpcMessageBytesMax) return error(Code::Invalid, "too many sessions for one response; list the sessions of one node");
  return out;
}

// A hidden operation does not run, because its errors would reveal what exists.
model::TxnOutcome run_visible_ops(const State& state, const model::TxnCommand& txn, model::Rights& rights) {
  model::TxnCommand visible;
  std::vector<std::uint32_t> positions;
  for (std::uint32_t i = 0; i < txn.ops.size(); ++i) {
    if (model::hides_result(rights, state.catalog(), txn.ops[i])) continue;
    visible.ops.push_back(txn.ops[i]);
    positions.push_back(i);
  }
  Transaction dropped(state, {.index = state.catalog().index(), .time = {}, .random = {}});
  model::TxnOutcome outcome = *apply(dropped, visible)->txn;
  for (model::TxnError& failure : outcome.errors) failure.op_index = positions[failure.op_index];
  return outcome;
}

}  // namespace

// One parked read.
class KvReads::Waiting {
 public:
  Waiting(KvReads& owner, model::KvReadRequest asked, net::RpcReply to)
      : request(std::move(asked)),
        reply(std::move(to)),
        timer(owner.loop_, [this, &owner] { owner.make_due(*this); }) {
    reply.on_cancelled([this, &owner] { owner.remove(*this); });
  }

  model::KvReadRequest request;
  net::RpcReply reply;
  net::Timer timer;
  FairQuota::Slot slot;
  std::list<std::unique_ptr<Waiting>>::iterator place;
  std::list<Waiting*>::iterator in_prefixes;  // if it asks for what is below a key
  ByKey::iterator in_by_key;                  // else
  std::optional<std::list<Waiting*>::iterator> in_due;
};

KvReads::KvReads(net::Loop& loop, std::function<const State&()> state, Freshness freshness)
    : loop_(loop), state_(std::move(state)), freshness_(std::move(freshness)), turn_(loop, [this] { answer_due(); }) {}

KvReads::~KvReads() = default;

void KvReads::read(model::KvReadRequest request, net::RpcReply reply, const std::string& node_id) {
  const bool blocks = request.min_index != 0 && request.wait > Duration::zero() &&
                      (index_for(request) <= request.min_index || has_imported_version(state_(), request));
  if (const auto rights = blocks ? rights_for(state_(), request) : model::Rights(); !rights.ok()) return reply.finish(rights.error());
  const bool may_rest = is_below(request) && loop_.now() < rest_until_;
  if (!blocks && !may_rest && reply.room()) return finish(request, reply);
  if (waiting_.size() >= kWaitingMax) return reply.finish(error(Code::Overloaded, "too many pending reads (limit {}); retry later", kWaitingMax));
  FairQuota::Slot slot = blocks ? watches_.acquire(node_id) : nullptr;
  if (blocks && slot == nullptr)
    return reply.finish(error(Code::Overloaded, "too many blocking queries from this host ({}); watch a prefix or retry later",
                              watches_.held_by(node_id)));
  Waiting& waiting = park(std::move(request), std::move(reply));
  waiting.slot = std::move(slot);
  if (blocks) waiting.timer.start_after(std::min(waiting.request.wait, kWaitMax));
  else make_due(waiting);
}

void KvReads::finish(const model::KvReadRequest& request, net::RpcReply& reply) {
  const MonoTime begun = loop_.now();
  const Result<model::KvReadResponse> response = answer(request);
  reply.finish(response.ok() ? Result<Bytes>(encode(*response)) : Result<Bytes>(response.error()));
  const MonoTime done = loop_.now();
  if (done - begun > kLongAnswer) rest_until_ = done + (done - begun);
}

std::uint64_t KvReads::index_for(const model::KvReadRequest& request) const {
  const std::uint64_t offset = index_offset(state_().catalog().cluster());
  if (is_of_sessions(request)) return offset + state_().sessions().index();
  const KvTable& kv = state_().kv();
  return offset + (is_below(request) ? kv.index_below(request.key) : kv.index_of(request.key));
}

Result<model::KvReadResponse> KvReads::answer(const model::KvReadRequest& request) const {
  const KvTable& kv = state_().kv();
  MESH_TRY(rights, rights_for(state_(), request));
  const auto hidden = [&rights = rights](std::string_view key) { return !rights.shows(to_read(model::AclResource::Key, key)); };
  model::KvReadResponse response;
  response.index = index_for(request);
  if (request.subject == model::KvSubject::Txn) {
    if (!model::only_reads(request.txn)) return error(Code::Invalid, "a read-only transaction cannot contain writes");
    response.txn = run_visible_ops(state_(), request.txn, rights);
    std::erase_if(response.txn.rows, [&](const model::TxnRow& row) { return row.kv && hidden(row.kv->key); });
  } else if (is_of_sessions(request)) {
    MESH_TRY(sessions, sessions_of(state_(), request, rights));
    response.sessions = std::move(sessions);
  } else if (request.keys_only) {
    response.keys = kv.keys(request.key, request.separator, hidden);
    std::size_t bytes = 0;
    for (const Bytes& key : response.keys) bytes += key.size() + kEntryOverhead;
    MESH_TRY_STATUS(check_size(bytes, request));
  } else if (request.recurse) {
    auto found = kv.list(request.key);
    std::erase_if(found, [&](const KvRow* row) { return hidden(row->key()); });
    std::size_t bytes = 0;
    for (const KvRow* row : found) bytes += row->key().size() + row->value().size() + row->session().size() + kEntryOverhead;
    MESH_TRY_STATUS(check_size(bytes, request));
    for (const KvRow* row : found) response.entries.push_back(row->entry());
  } else if (const KvRow* row = kv.find(request.key)) {
    response.entries.push_back(row->entry());
  }
  response.filtered = rights.filtered();
  freshness_(response);
  return response;
}

KvReads::Waiting& KvReads::park(model::KvReadRequest request, net::RpcReply reply) {
  waiting_.push_back(std::make_unique<Waiting>(*this, std::move(request), std::move(reply)));
  Waiting& waiting = *waiting_.back();
  waiting.place = std::prev(waiting_.end());
  if (is_below(waiting.request)) {
    waiting.in_prefixes = prefixes_.insert(prefixes_.end(), &waiting);
  } else {
    waiting.in_by_key = by_key_.emplace(waiting.request.key, &waiting);
  }
  return waiting;
}

void KvReads::on_changes(const model::ChangeSet& changes) {
  if (waiting_.empty()) return;
  // The state machine calls this from inside a step of the host: answers leave after it.
  for (const model::RowChange& row : changes.rows) {
    if (row.table_id != model::kTableKv && row.table_id != model::kTableSessions) continue;
    for (Waiting* waiting : prefixes_) {
      if (concerns(row, waiting->request)) make_due(*waiting);
    }
    if (row.table_id != model::kTableKv) continue;
    const auto [first, last] = by_key_.equal_range(row.key);
    for (auto it = first; it != last; ++it) {
      make_due(*it->second);
      if (MESH_MUTANT(KeyWakesOneRead)) break;
    }
  }
}

void KvReads::on_loaded() {
  for (auto& waiting : waiting_) make_due(*waiting);
}

void KvReads::make_due(Waiting& waiting) {
  waiting.timer.stop();
  if (!waiting.in_due) waiting.in_due = due_.insert(due_.end(), &waiting);
  turn_.start_at(std::max(rest_until_, loop_.now()));
}

void KvReads::answer_due() {
  const MonoTime end = loop_.now() + kLongAnswer;
  bool answered = false;
  for (auto next = due_.begin(); next != due_.end() && loop_.now() < end;) {
    Waiting& waiting = **next++;
    if (!waiting.reply.room()) continue;
    finish(waiting.request, waiting.reply);
    remove(waiting);
    answered = true;
  }
  if (!due_.empty()) turn_.start_at(answered ? std::max(rest_until_, loop_.now()) : loop_.now() + kRoomPause);
}

void KvReads::on_state_lost() {
  while (!waiting_.empty()) {
    waiting_.front()->reply.finish(error(Code::Unavailable, "this server's state is corrupt and is being replaced; use another server"));
    remove(*waiting_.front());
  }
}

void KvReads::on_leader_lost() {
  for (auto next = waiting_.begin(); next != waiting_.end();) {
    Waiting& waiting = **next++;
    if (waiting.request.mode == model::ReadMode::Stale || waiting.in_due) continue;
    waiting.reply.finish(error(Code::Unavailable, "No cluster leader"));
    remove(waiting);
  }
}

void KvReads::remove(Waiting& waiting) {
  waiting.timer.stop();  // it may be due in this very turn, in which the read still exists
  if (is_below(waiting.request)) prefixes_.erase(waiting.in_prefixes);
  else by_key_.erase(waiting.in_by_key);
  if (waiting.in_due) due_.erase(*waiting.in_due);
  waiting.slot.reset();
  const auto place = waiting.place;
  loop_.destroy_later(std::move(*place));
  waiting_.erase(place);
}

}  // namespace mesh::server
