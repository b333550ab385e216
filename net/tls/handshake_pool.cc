#include "net/tls/handshake_pool.h"

#include <utility>

#include "base/check.h"
#include "base/clock.h"
#include "base/telemetry/log.h"

namespace mesh::net {

namespace {

using Answer = PooledHandshake::Answer;
using Step = HandshakeSchedule::Step;

Answer answer_of(Step step) {
  switch (step) {
    case Step::NeedsBytes: return Answer::NeedsBytes;
    case Step::Done: return Answer::Done;
    case Step::Failed: break;
  }
  return Answer::Failed;
}

// Takes it out; null: not there.
template <class Map>
typename Map::mapped_type take(Map& map, const typename Map::key_type& key) {
  auto node = map.extract(key);
  return node.empty() ? nullptr : std::move(node.mapped());
}

}  // namespace

HandshakePool::Core::Core(const HandshakePoolOptions& options)
    : threads_wanted_(options.threads),
      thread_name_(options.thread_name),
      state_(HandshakeScheduleOptions{options.threads, options.begun_max, options.sessions_max, options.waiting_max}) {
  CHECK(options.threads > 0);
  state_.change([this](State& state) { start_threads(state); });
}

void HandshakePool::Core::start_threads(State& state) {
  while (state.threads.size() < threads_wanted_) {
    Result<Thread> thread = Thread::start(thread_name_, [this] { serve(); });
    if (!thread.ok()) {
      LOG_WARN("TLS handshakes lack a thread", {"error", thread.error()});
      return;
    }
    state.threads.push_back(std::move(*thread));
  }
}

void HandshakePool::Core::end() {
  std::vector<Thread> threads = state_.change([](State& state) {
    state.ended = true;
    return std::exchange(state.threads, {});
  });
  for (Thread& thread : threads) thread.join();
  const auto open = state_.change([](State& state) { return std::exchange(state.handshakes, {}); });
  for (const auto& [id, handshake] : open) handshake->on_answer(Answer::Ended, {});
}

// ---- what loops ask for ----

HandshakePool::Core::Id HandshakePool::Core::begin(const HandshakeSchedule::Entry& entry,
                                                   std::shared_ptr<PooledHandshake> handshake) {
  std::shared_ptr<PooledHandshake> refused;
  const Id id = state_.change([&](State& state) -> Id {
    if (state.ended) return 0;
    start_threads(state);
    const auto entered = state.schedule.enter(entry, mono_now());
    if (state.threads.empty()) {
      state.schedule.leave(entered.id);
      refused = std::move(handshake);
      return entered.id;
    }
    if (entered.refused) refused = take(state.handshakes, *entered.refused);
    state.handshakes.emplace(entered.id, std::move(handshake));
    return entered.id;
  }, Wake::Nobody);
  if (refused != nullptr) refused->on_answer(Answer::Overloaded, {});
  stand_in();
  return id;
}

void HandshakePool::Core::submit(Id id, Bytes in) {
  state_.change([&](State& state) {
    const auto found = state.handshakes.find(id);
    if (found == state.handshakes.end()) return;
    found->second->in = std::move(in);
    state.schedule.ready(id);
  }, Wake::Nobody);
  stand_in();
}

void HandshakePool::Core::leave(Id id) {
  const auto gone = state_.change([id](State& state) {
    state.schedule.leave(id);
    return take(state.handshakes, id);  // destroyed after the lock is gone
  }, Wake::One);
}

void HandshakePool::Core::expire(Id id) {
  const auto gone = state_.change([id](State& state) {
    state.schedule.expire(id);
    return take(state.handshakes, id);
  }, Wake::One);
}

// ---- steps ----

void HandshakePool::Core::stand_in() {
  const Work work = state_.change([](State& state) {
    const bool at_once = state.steps_wanted() == 1 && state.steps_running < state.threads.size();
    return at_once ? pick(state, mono_now()) : Work{};
  }, Wake::Nobody);
  carry_out(work, HandshakeEffort::Light);
  if (state_.read([](const State& state) { return state.steps_wanted() != 0; })) state_.wake_one();
}

void HandshakePool::Core::serve() {
  for (;;) {
    Work work;
    state_.wait([&work](State& state, MonoTime now) -> std::optional<MonoTime> {
      work = pick(state, now);
      if (work.ended || work.run != nullptr || !work.gone.empty()) return std::nullopt;
      return work.again;
    });
    if (work.ended) return;
    carry_out(work, HandshakeEffort::Any);
  }
}

HandshakePool::Core::Work HandshakePool::Core::pick(State& state, MonoTime now) {
  if (state.ended) return {.ended = true};
  const HandshakeSchedule::Pick picked = state.schedule.pick(now);
  Work work{.again = picked.again};
  for (const Id id : picked.gone) work.gone.push_back(take(state.handshakes, id));
  if (picked.run) {
    work.id = *picked.run;
    work.run = state.handshakes.at(work.id);
    ++state.steps_running;
  }
  return work;
}

void HandshakePool::Core::carry_out(const Work& work, HandshakeEffort effort) {
  for (const auto& handshake : work.gone) handshake->on_answer(Answer::Overloaded, {});
  if (work.run != nullptr) run(work.id, *work.run, effort);
}

void HandshakePool::Core::run(Id id, PooledHandshake& handshake, HandshakeEffort effort) {
  const MonoTime began = mono_now();
  if (handshake.session == nullptr)
    handshake.session = std::visit(
        [](auto& options) { return std::make_unique<HandshakeSession>(std::move(options)); }, handshake.options);
  const Step step = handshake.session->step(std::exchange(handshake.in, {}), handshake.out, effort);
  const bool rest_is_heavy = effort == HandshakeEffort::Light && step == Step::NeedsBytes && handshake.session->heavy_next();
  const MonoTime now = mono_now();
  // Before the answer, upon which the loop may come with the next step.
  state_.change([&](State& state) {
    --state.steps_running;
    state.schedule.ran(id, step, now - began, now);
    if (rest_is_heavy) state.schedule.ready(id);
    if (step == Step::Done) ++(handshake.session->resumed() ? state.resumed_total : state.full_total);
    if (step != Step::NeedsBytes) state.handshakes.erase(id);
  }, Wake::Nobody);
  if (!rest_is_heavy) handshake.on_answer(answer_of(step), std::exchange(handshake.out, {}));
}

// ---- the public side ----

HandshakePool::HandshakePool(const HandshakePoolOptions& options) : core_(std::make_shared<Core>(options)) {}
HandshakePool::~HandshakePool() { core_->end(); }
std::size_t HandshakePool::waiting() const { return core_->count(&HandshakeSchedule::waiting); }
std::size_t HandshakePool::sessions() const { return core_->count(&HandshakeSchedule::begun); }
std::size_t HandshakePool::queued() const { return core_->count(&HandshakeSchedule::steps_ready); }
std::uint64_t HandshakePool::refused_total() const { return core_->count(&HandshakeSchedule::refused_total); }
std::uint64_t HandshakePool::dropped_total() const { return core_->count(&HandshakeSchedule::dropped_total); }
std::uint64_t HandshakePool::full_total() const { return core_->done_total(false); }
std::uint64_t HandshakePool::resumed_total() const { return core_->done_total(true); }

}  // namespace mesh::net
