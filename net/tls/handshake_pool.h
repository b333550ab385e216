// Inside of a HandshakePool: its threads run the steps that a HandshakeSchedule picks. For handshake.cc.
//
// A PooledHandshake is what loop and threads share of one handshake. While a step of it is wanted or under way (begin() or
// submit() until the answer) it belongs to the pool; otherwise to the loop, which may read its session after Done or Failed.
//
// Waking a thread and being woken by it costs a loop more than a light step does (session.h). So where a thread would take a step
// at once, who asks for it does the light part in the thread's stead. The schedule's rules hold all the same, and the heavy rest is
// a further step. Under overload no step is taken at once, and loops do none.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <variant>
#include <vector>

#include "base/bytes.h"
#include "base/function.h"
#include "base/monitor.h"
#include "base/os/thread.h"
#include "net/tls/handshake.h"
#include "net/tls/handshake_schedule.h"
#include "net/tls/session.h"

namespace mesh::net {

struct PooledHandshake {
  enum class Answer : std::uint8_t {
    NeedsBytes,
    Done,
    Failed,
    Overloaded,  // dropped or refused; the pool knows it no more
    Ended,       // the pool has ended
  };
  using OnAnswer = UniqueFunction<void(Answer, Bytes out)>;

  std::variant<TlsClientOptions, TlsServerOptions> options;  // until it begins
  Bytes in;                                                  // of the next step
  OnAnswer on_answer;                                        // for each step; on any thread, also inside begin() and submit()
  Bytes out{};                                               // of the step under way
  std::unique_ptr<HandshakeSession> session{};               // once it has begun
};

class HandshakePool::Core {
 public:
  using Id = HandshakeSchedule::Id;

  explicit Core(const HandshakePoolOptions& options);
  // Ends the threads, then answers Ended to whoever is still open.
  void end();

  // 0: the pool has ended. The first step takes handshake->in.
  Id begin(const HandshakeSchedule::Entry& entry, std::shared_ptr<PooledHandshake> handshake);
  // The next step; an id that is not known any more: nothing, its answer is on its way. REQUIRES the last one was answered NeedsBytes.
  void submit(Id id, Bytes in);
  // No more answers, but one that is on its way.
  void leave(Id id);
  void expire(Id id);  // the same, because the deadline has come

  // Reads a count of the schedule.
  template <class Member>
  [[nodiscard]] auto count(Member member) const {
    return state_.read([member](const State& state) { return (state.schedule.*member)(); });
  }
  [[nodiscard]] std::uint64_t done_total(bool resumed) const {
    return state_.read([resumed](const State& state) { return resumed ? state.resumed_total : state.full_total; });
  }

 private:
  struct State {
    explicit State(const HandshakeScheduleOptions& options) : schedule(options) {}
    [[nodiscard]] std::size_t steps_wanted() const { return schedule.waiting() + schedule.steps_ready(); }

    HandshakeSchedule schedule;
    std::unordered_map<Id, std::shared_ptr<PooledHandshake>> handshakes;  // those that the schedule knows
    std::vector<Thread> threads;  // fewer than threads_wanted_ while the process is at its task limit
    std::size_t steps_running = 0;
    std::uint64_t full_total = 0;
    std::uint64_t resumed_total = 0;
    bool ended = false;
  };
  struct Work {
    Id id = 0;
    std::shared_ptr<PooledHandshake> run{};
    std::vector<std::shared_ptr<PooledHandshake>> gone{};
    MonoTime again = kNever;  // with neither: when to look again
    bool ended = false;
  };

  using Wake = Monitor<State>::Wake;

  void start_threads(State& state);
  void stand_in();
  void serve();
  static Work pick(State& state, MonoTime now);
  void carry_out(const Work& work, HandshakeEffort effort);
  void run(Id id, PooledHandshake& handshake, HandshakeEffort effort);

  const std::size_t threads_wanted_;
  const std::string thread_name_;
  Monitor<State> state_;
};

}  // namespace mesh::net
