#include "tests/sim/lock_load.h"

#include <algorithm>

#include "base/text/time_text.h"
#include "model/kv/kv.h"
#include "server/state/levels.h"
#include "server/state/silent_nodes.h"
#include "tests/sim/outcome.h"

namespace mesh::sim {
namespace {

// Shorter than the product lets anybody have them, so that a run meets them all. The delay outlasts what a program is sure of.
constexpr Duration kTtl = seconds(2);
constexpr Duration kLockDelay = milliseconds(2'200);
constexpr Duration kRenewEvery = milliseconds(600);
constexpr Duration kAskFor = seconds(8);         // through changes of leader
constexpr Duration kAnswerWithin = seconds(1);   // then another server is asked
constexpr Duration kPoll = milliseconds(10);
constexpr Duration kOverdue = server::SessionTimers::kGrace * kTtl + seconds(2);
constexpr std::uint64_t kPrograms = 1'000;       // their request ids begin behind those of others

std::string key_name(std::size_t key) { return fmt::format("locks/{}", key); }

}  // namespace

struct LockLoad::Question {
  model::Command command;
  std::size_t program;
  std::uint64_t life;
  MonoTime deadline;
  Answer answer;
};

LockLoad::LockLoad(Parts parts, Rng rng) : parts_(std::move(parts)), rng_(std::move(rng)), taken_in_calm_(kKeys) {
  for (HostId host = 0; host < parts_.servers.size(); ++host) hosts_.emplace_back(parts_.queue, *parts_.servers[host], host);
  const std::size_t nodes = parts_.nodes.size();
  for (std::size_t i = 0; i < 2 * nodes; ++i) programs_.push_back({.number = i, .node = parts_.nodes[i % nodes]});
}

void LockLoad::start() {
  for (Program& program : programs_) later(program, rng_.between(Duration(0), seconds(1)), &LockLoad::begin);
}

void LockLoad::calm() { calm_ = true; }

void LockLoad::look(HostId host) {
  hosts_[host].look();
  check_state(host);
}

// --- asking

void LockLoad::later(Program& program, Duration delay, void (LockLoad::*next)(Program&)) {
  parts_.queue.after(delay, [this, number = program.number, life = program.life, next] {
    if (programs_[number].life == life) (this->*next)(programs_[number]);
  });
}

// As often as it takes, and applied once. A program that gets no answer does not know what holds, and begins anew.
void LockLoad::ask(Program& program, model::Command command, Answer answer) {
  append_be64(command.request_id, kPrograms + program.number);
  append_be64(command.request_id, ++questions_);
  send(std::make_shared<Question>(Question{std::move(command), program.number, program.life, parts_.queue.now() + kAskFor, std::move(answer)}));
}

void LockLoad::send(std::shared_ptr<Question> question) {
  Program& program = programs_[question->program];
  if (program.life != question->life) return;
  if (parts_.queue.now() > question->deadline) return begin_anew(program);
  const HostId at = parts_.leader();
  parts_.queue.after(way(), [this, question, at] {
    if (listens(at) && server::check_level(parts_.servers[at]->machine()->state(), question->command).ok())
      parts_.servers[at]->propose(question->command);
    await(question, at, parts_.queue.now() + kAnswerWithin);
  });
}

void LockLoad::await(std::shared_ptr<Question> question, HostId at, MonoTime until) {
  const server::RequestRow* row = listens(at) ? state_of(at).requests().find(question->command.request_id) : nullptr;
  if (row != nullptr) {
    parts_.queue.after(way(), [this, question, result = row->record().result] {
      if (programs_[question->program].life == question->life) question->answer(result);
    });
  } else if (parts_.queue.now() > until) {
    send(question);
  } else {
    parts_.queue.after(kPoll, [this, question, at, until] { await(question, at, until); });
  }
}

// --- a program

void LockLoad::begin(Program& program) {
  program.key.reset();
  program.may_end = !dozes(program) && rng_.below(2) == 0;
  model::SessionCreateCommand body;
  body.session.node = program.node;
  body.session.ttl = format_duration(kTtl);
  body.session.lock_delay = kLockDelay.count();
  body.session.behavior = rng_.below(4) == 0 ? model::SessionBehavior::Delete : model::SessionBehavior::Release;
  if (program.may_end) body.session.node_checks = {std::string(model::kSerfHealth)};
  ask(program, model::make_command(std::move(body)), [this, &program, asked = parts_.queue.now()](const model::CommandResult& result) {
    if (result.code != 0) return later(program, milliseconds(500), &LockLoad::begin);  // its host is not well
    live(program, result.id, asked);
  });
}

void LockLoad::live(Program& program, const std::string& session, MonoTime asked) {
  program.session = session;
  program.sure_until = asked + kTtl;
  renewed_at_[session] = parts_.queue.now();
  if (dozes(program)) return doze(program);
  later(program, kRenewEvery, &LockLoad::renew);
  later(program, way(), &LockLoad::try_lock);
}

void LockLoad::renew(Program& program) {
  later(program, kRenewEvery, &LockLoad::renew);
  ask_renewal(program);
}

void LockLoad::ask_renewal(Program& program) {
  const HostId at = parts_.leader();
  const bool lost = !calm_ && rng_.below(10) == 0;
  parts_.queue.after(way(), [this, number = program.number, life = program.life, at, lost, asked = parts_.queue.now()] {
    if (lost || !listens(at) || programs_[number].life != life) return;
    const MonoTime answered = parts_.queue.now();
    const SessionHost::Renewal renewal = hosts_[at].renew(programs_[number].session);
    if (renewal == SessionHost::Renewal::Done) renewed_at_[programs_[number].session] = answered;
    parts_.queue.after(way(), [this, number, life, renewal, asked, answered] {
      if (programs_[number].life == life) renewed(programs_[number], renewal, asked, answered);
    });
  });
}

void LockLoad::renewed(Program& program, SessionHost::Renewal renewal, MonoTime asked, MonoTime answered) {
  if (renewal == SessionHost::Renewal::Gone) return gone(program, answered, "when it was to be renewed");
  if (renewal != SessionHost::Renewal::Done) return;
  program.sure_until = std::max(program.sure_until, asked + kTtl);
  check_alone(program);
}

void LockLoad::try_lock(Program& program) {
  const std::size_t key = program.key.value_or(rng_.below(kKeys));
  model::KvCommand body;
  body.op = model::KvOp::Lock;
  body.key = key_name(key);
  body.value = body.session = program.session;
  ask(program, model::make_command(std::move(body)), [this, &program, key](const model::CommandResult& result) {
    if (result.code != 0) return gone(program, parts_.queue.now(), "when it was to lock");
    if (!result.applied && program.key) violation("program {} lost lock {}, and its session lives", program.number, key);
    if (!result.applied) return later(program, rng_.between(milliseconds(50), milliseconds(800)), &LockLoad::try_lock);
    TRACE(parts_.queue, "locks: program {} has {} by session {}", program.number, key, program.session);
    ++taken_;
    if (calm_) taken_in_calm_[key] = true;
    program.key = key;
    check_alone(program);
    later(program, rng_.between(milliseconds(50), seconds(1)), &LockLoad::hold);
  });
}

void LockLoad::hold(Program& program) {
  const std::uint64_t what = rng_.below(16);
  if (what < 10) return let_go(program);
  if (what < 12) return begin_anew(program);  // as if it had died
  if (what < 13) return end_unasked(program);
  const std::size_t key = *program.key;
  if (what < 14) {  // ends its session
    program.key.reset();
    renewed_at_.erase(program.session);
    model::SessionEndCommand body;
    body.ids = {program.session};
    ++program.life;
    return ask(program, model::make_command(std::move(body)), [this, &program](const model::CommandResult&) { begin(program); });
  }
  model::KvCommand body;  // writes once more
  body.op = model::KvOp::Lock;
  body.key = key_name(key);
  body.value = body.session = program.session;
  ask(program, model::make_command(std::move(body)), [this, &program](const model::CommandResult& result) {
    if (result.code != 0) return gone(program, parts_.queue.now(), "when it was to write");
    if (!result.applied) violation("program {} lost lock {}, and its session lives", program.number, *program.key);
    later(program, rng_.between(milliseconds(50), seconds(2)), &LockLoad::hold);
  });
}

void LockLoad::let_go(Program& program) {
  model::KvCommand body;
  body.op = model::KvOp::Unlock;
  body.key = key_name(*program.key);
  body.session = program.session;
  program.key.reset();
  ask(program, model::make_command(std::move(body)), [this, &program](const model::CommandResult&) {
    later(program, rng_.between(milliseconds(20), milliseconds(500)), &LockLoad::try_lock);
  });
}

// An operator ends its session, of which it knows nothing; and another server may lead before the lock is free.
void LockLoad::end_unasked(Program& program) {
  program.may_end = true;
  model::SessionEndCommand body;
  body.ids = {program.session};
  const HostId at = parts_.leader();
  if (listens(at)) parts_.servers[at]->propose(model::make_command(std::move(body)));
  if (!calm_ && rng_.below(2) == 0) parts_.queue.after(rng_.between(milliseconds(20), milliseconds(200)), parts_.transfer);
  later(program, rng_.between(milliseconds(50), seconds(1)), &LockLoad::hold);
}

// It renews just when its session ends, and asks soon after whether that counted.
void LockLoad::doze(Program& program) {
  const MonoTime end = program.sure_until + (server::SessionTimers::kGrace - 1) * kTtl;
  const Duration rest = std::max(end + rng_.between(-milliseconds(60), milliseconds(160)) - parts_.queue.now(), Duration(0));
  later(program, rest, &LockLoad::ask_renewal);
  later(program, rest + milliseconds(400), &LockLoad::ask_renewal);
  later(program, rest + milliseconds(500), &LockLoad::doze);
}

// What it had it has until its time is over.
void LockLoad::begin_anew(Program& program) {
  ++program.life;
  later(program, std::max(program.sure_until - parts_.queue.now(), Duration(0)), &LockLoad::begin);
}

// Its session has ended. `seen`: when that was so.
void LockLoad::gone(Program& program, MonoTime seen, std::string_view how) {
  if (!program.may_end && seen < program.sure_until)
    violation("session {} of program {} had ended {}, {} ms too early", program.session, program.number, how, to_millis(program.sure_until - seen));
  ++ended_;
  ++program.life;
  begin(program);
}

// --- what must hold

void LockLoad::check_alone(const Program& program) const {
  const MonoTime now = parts_.queue.now();
  if (!program.key || now >= program.sure_until) return;
  for (const Program& other : programs_) {
    if (other.number != program.number && other.key == program.key && now < other.sure_until)
      violation("programs {} and {} both have lock {}", program.number, other.number, *program.key);
  }
}

void LockLoad::check_state(HostId host) {
  const server::State& state = state_of(host);
  const model::Cluster* cluster = state.catalog().cluster();
  for (const server::KvRow* row : state.kv().list("locks/")) {
    if (row->session().empty()) continue;
    if (state.sessions().find(row->session()) == nullptr) violation("server {}: {} is locked by a session that has ended", host, row->key());
    if (state.lock_delays().find(row->key()) != nullptr) violation("server {}: {} is locked, with a delay on it", host, row->key());
    const bool restored = cluster != nullptr && row->modify_index() <= cluster->restored_index;
    if (row->value() != row->session() && !restored) violation("server {}: {} was not written by who has it", host, row->key());
  }
  state.sessions().rows().each({}, [&](const Bytes& id, const model::Session& session) {
    for (const std::string& check : model::check_ids(session)) {
      const model::Check* found = state.catalog().check(session.node_id, check);
      if (server::reports_silence(state, found)) continue;
      if (found == nullptr || found->status == model::CheckStatus::Critical) violation("server {}: session {} outlives its check", host, id);
    }
  });
  if (state.catalog().index() < seen_index_) return;
  seen_index_ = state.catalog().index();
  if (cluster != nullptr && std::exchange(restored_index_, cluster->restored_index) != cluster->restored_index) fences_.clear();
  for (const server::KvRow* row : state.kv().list("locks/")) {
    const model::KvEntry entry = row->entry();
    Fence& fence = fences_[entry.key];
    if (fence.create_index == entry.create_index && entry.lock_index < fence.lock_index) violation("server {}: LockIndex of {} falls", host, entry.key);
    fence = {entry.create_index, entry.lock_index};
  }
}

std::string LockLoad::unsettled(const server::State& state) const {
  for (std::size_t key = 0; key < kKeys; ++key)
    if (!taken_in_calm_[key]) return fmt::format("lock {} was not taken since the faults ended", key);
  std::string out;
  state.sessions().rows().each({}, [&](const Bytes& id, const model::Session&) {
    const auto renewed = renewed_at_.find(id);
    if (renewed != renewed_at_.end() && parts_.queue.now() - renewed->second > kOverdue) out = fmt::format("session {} was not renewed and lives", id);
  });
  return out;
}

}  // namespace mesh::sim
