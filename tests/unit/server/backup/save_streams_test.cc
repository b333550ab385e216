#include "server/backup/save_streams.h"

#include "tests/test.h"
#include "tests/unit/server/command_maker.h"

namespace mesh::server::save_streams_test {

// A client that takes the opening and then reads nothing.
class Stalled final : public net::RpcStreamSink {
 public:
  explicit Stalled(std::vector<Status>& ends) : ends_(ends) {}
  bool send(net::SharedBytes) override { return false; }
  void end(Status status) override { ends_.push_back(std::move(status)); }
  void set_observer(net::RpcServerStreamObserver*) override {}
  void pause() override {}
  void resume() override {}

 private:
  std::vector<Status>& ends_;
};

TEST_CASE("saves that nobody reads make room for others") {
  net::Loop loop{"test"};
  Applier applier;
  model::InitCommand init;
  init.cluster_id = "c0000000-0000-4000-8000-000000000000";
  init.datacenter = "dc1";
  init.domain = "mesh";
  REQUIRE_EQ(applier.run(init).code, 0u);
  std::vector<Status> ends;
  SaveStreams saves(loop, milliseconds(1));
  const auto begin = [&] { saves.begin(applier.machine.state(), {}, std::make_unique<net::RpcServerStream>(std::make_unique<Stalled>(ends))); };
  for (std::size_t n = 0; n <= SaveStreams::kSavesMax; ++n) begin();
  REQUIRE_EQ(ends.size(), 1u);
  EXPECT(ends[0].error().code == Code::Overloaded);
  REQUIRE(loop.run_until([&] { return ends.size() == SaveStreams::kSavesMax + 1; }, seconds(10)));
  EXPECT(ends.back().error().code == Code::Timeout);
  begin();
  EXPECT_EQ(ends.size(), SaveStreams::kSavesMax + 1);
}

}  // namespace mesh::server::save_streams_test
