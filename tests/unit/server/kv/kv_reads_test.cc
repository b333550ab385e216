#include "server/kv/kv_reads.h"

#include <optional>

#include "tests/test.h"

namespace mesh::server::kv_reads_test {

// A caller that takes answers, or not.
struct Caller {
  struct Sink final : net::RpcReplySink {
    explicit Sink(Caller& of) : caller(of) {}
    void finish(Result<Bytes> result) override { caller.answer = std::move(result); }
    void set_on_cancelled(UniqueFunction<void()> fn) override { caller.give_up = std::move(fn); }
    [[nodiscard]] bool room() const override { return caller.room; }
    Caller& caller;
  };
  net::RpcReply reply() { return net::RpcReply(std::make_unique<Sink>(*this)); }

  bool room = false;
  std::optional<Result<Bytes>> answer;
  UniqueFunction<void()> give_up;
};

struct Rig {
  net::Loop loop{"test"};
  State state;
  KvReads reads{loop, [this]() -> const State& { return state; }, [](model::KvReadResponse&) {}};
};

model::KvReadRequest read_below(std::string prefix) {
  model::KvReadRequest request;
  request.key = std::move(prefix);
  request.recurse = true;
  return request;
}

TEST_CASE("a server without a leader ends its blocking reads, except stale ones") {
  Caller current, stale;
  Rig rig;
  model::KvReadRequest watch = read_below("a");
  watch.min_index = 100;
  watch.wait = minutes(1);
  rig.reads.read(watch, current.reply());
  watch.mode = model::ReadMode::Stale;
  rig.reads.read(watch, stale.reply());
  rig.reads.on_leader_lost();
  EXPECT(current.answer.value().error().code == Code::Unavailable);
  EXPECT_FALSE(stale.answer.has_value());
}

TEST_CASE("one host gets half of the blocking reads, and other hosts are still served") {
  std::vector<Caller> greedy(KvReads::kWaitingMax / 2 + 1);
  Caller other, again;
  Rig rig;
  model::KvReadRequest watch = read_below("a");
  watch.min_index = 100;
  watch.wait = minutes(1);
  for (Caller& caller : greedy) rig.reads.read(watch, caller.reply(), "a");
  EXPECT_EQ(rig.reads.waiting(), KvReads::kWaitingMax / 2);
  EXPECT(greedy.back().answer.value().error().code == Code::Overloaded);
  greedy.front().give_up();
  rig.reads.read(watch, again.reply(), "a");
  rig.reads.read(watch, other.reply(), "b");
  EXPECT_EQ(rig.reads.waiting(), KvReads::kWaitingMax / 2 + 1);
}

TEST_CASE("a caller that takes no answers waits for the next one until it does, or gives up") {
  Rig rig;
  Caller slow, gone, good;
  rig.reads.read(read_below("a"), slow.reply());
  rig.reads.read(read_below("a"), gone.reply());
  EXPECT_EQ(rig.reads.waiting(), 2u);
  good.room = true;
  rig.reads.read(read_below("a"), good.reply());
  EXPECT(good.answer.has_value());  // not behind the others
  gone.give_up();
  EXPECT_EQ(rig.reads.waiting(), 1u);
  EXPECT_FALSE(slow.answer.has_value());
  slow.room = true;
  REQUIRE(rig.loop.run_until([&] { return slow.answer.has_value(); }, seconds(20)));
  EXPECT(slow.answer->ok());
  EXPECT_EQ(rig.reads.waiting(), 0u);
}

TEST_CASE("a change wakes no blocking read whose caller takes no answers") {
  Rig rig;
  Caller slow, good;
  model::KvReadRequest request = read_below("a");
  request.min_index = 1'000;
  request.wait = minutes(1);
  good.room = true;
  rig.reads.read(request, slow.reply());
  rig.reads.read(request, good.reply());
  EXPECT_EQ(rig.reads.waiting(), 2u);
  rig.reads.on_loaded();
  REQUIRE(rig.loop.run_until([&] { return good.answer.has_value(); }, seconds(20)));
  EXPECT_FALSE(slow.answer.has_value());
  slow.room = true;
  REQUIRE(rig.loop.run_until([&] { return slow.answer.has_value(); }, seconds(20)));
}

TEST_CASE("a read that is given up in the turn in which its wait ends is not answered any more") {
  Rig rig;
  Caller gone;
  gone.room = true;
  net::Timer gives_up(rig.loop, [&] { gone.give_up(); });
  gives_up.start_after(milliseconds(1));
  model::KvReadRequest request = read_below("a");
  request.min_index = 1'000;
  request.wait = milliseconds(1);
  rig.reads.read(request, gone.reply());
  const MonoTime both_due = rig.loop.now() + milliseconds(3);
  while (rig.loop.now() < both_due) {}  // so that one turn of the loop meets both
  int turns = 0;
  rig.loop.run_until([&] { return ++turns > 10; }, milliseconds(200));
  EXPECT_EQ(rig.reads.waiting(), 0u);
}

}  // namespace mesh::server::kv_reads_test
