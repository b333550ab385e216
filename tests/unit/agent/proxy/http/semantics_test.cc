// What programs notice of the way between them: each case over both ways, on one host and between two with mutual TLS.
#include <sys/socket.h>

#include <filesystem>
#include <optional>

#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy::semantics_test {

using model::ReasonCode;

struct Way {
  explicit Way(bool between_hosts) {
    if (between_hosts)
      two.emplace();
    else
      one.emplace();
  }
  [[nodiscard]] net::Loop& loop() { return two ? two->loop : one->loop; }
  [[nodiscard]] Host& source() { return two ? two->a : one->host; }
  [[nodiscard]] Program& program() { return two ? two->program : one->program; }
  bool until(auto condition) { return net::wait_for(loop(), condition); }
  // Instances that refuse, beside or in place of db-1.
  void add_refusing(const std::vector<std::string>& ids, bool alone) {
    Host& runs_it = two ? two->b : one->host;
    auto gone = std::make_unique<Program>(loop());
    const net::Endpoint nobody = gone->where();
    gone.reset();
    std::vector<MeshEndpoint> all;
    for (const std::string& id : ids) {
      runs_it.run_instance(id, "db", nobody);
      all.push_back(runs_it.endpoint(id));
    }
    if (!alone) all.push_back(runs_it.endpoint("db-1"));
    runs_it.publish();
    source().endpoints_of("db", all);
    source().publish();
  }
  // Connections with this reason, on every host that they passed.
  bool all_ended(const char* reason, double count) {
    return until([&] {
      return source().closed("outbound", reason) == count && (!two || two->b.closed("inbound", reason) == count);
    });
  }
  [[nodiscard]] bool conserved() { return source().conserved() && (!two || two->b.conserved()); }

  std::optional<OneHost> one;
  std::optional<TwoHosts> two;
};

std::ptrdiff_t open_files() { return std::distance(std::filesystem::directory_iterator("/proc/self/fd"), {}); }

// s, d: source or destination ends its direction; S, D: it then closes its socket. All orders, with and without last words.
TEST_CASE("each end is passed on at once behind the bytes before it, in all 12 orders of closing") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    double ended = 0;
    for (const char* order : {"sSdD", "sdSD", "sdDS", "dDsS", "dsDS", "dsSD"})
      for (const bool last_words : {false, true}) {
        CAPTURE(between_hosts);
        CAPTURE(order);
        CAPTURE(last_words);
        CallingProgram caller(way.loop(), way.source().mesh_address());
        caller.write("hello");
        REQUIRE(way.until([&] { return !way.program().calls.empty() && way.program().calls.back()->seen.received == "hello"; }));
        Program::Call& called = *way.program().calls.back();
        for (const char step : std::string_view(order)) {
          const bool by_source = step == 's' || step == 'S';
          std::unique_ptr<net::Stream>& own = by_source ? caller.stream : called.stream;
          if (step == 'S' || step == 'D') {
            own.reset();
            continue;
          }
          const bool heard = (by_source ? called.stream : caller.stream) != nullptr;
          net::RecordingObserver& other = by_source ? called.seen : caller.seen;
          const std::size_t before = other.received.size();
          if (last_words) own->write("last words");
          own->shutdown_write();
          if (!heard) continue;
          REQUIRE(way.until([&] { return other.ended; }));
          EXPECT_EQ(other.received.substr(before), last_words ? "last words" : "");
          EXPECT_FALSE(other.failure.has_value());
        }
        REQUIRE(way.all_ended("CONNECTED", ++ended));
        way.program().calls.clear();
      }
    EXPECT(way.conserved());
  }
}

TEST_CASE("a reset is passed on as a reset, from either side, before and after the other one's end") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    for (const bool by_source : {false, true})
      for (const bool other_has_ended : {false, true}) {
        CAPTURE(between_hosts);
        CAPTURE(by_source);
        CAPTURE(other_has_ended);
        CallingProgram caller(way.loop(), way.source().mesh_address());
        caller.write("hello");
        REQUIRE(way.until([&] { return !way.program().calls.empty() && way.program().calls.back()->seen.received == "hello"; }));
        Program::Call& called = *way.program().calls.back();
        net::Stream& breaks = by_source ? *caller.stream : *called.stream;
        net::Stream& notices = by_source ? *called.stream : *caller.stream;
        net::RecordingObserver& seen = by_source ? called.seen : caller.seen;
        if (other_has_ended) {
          notices.shutdown_write();
          REQUIRE(way.until([&] { return (by_source ? caller.seen : called.seen).ended; }));
        }
        breaks.reset();
        REQUIRE(way.until([&] { return seen.failure.has_value(); }));
        EXPECT(notices.reset_by_peer());
        EXPECT_FALSE(seen.ended);
        way.program().calls.clear();
      }
    REQUIRE(way.all_ended("RESET_BY_SOURCE", 2));
    REQUIRE(way.all_ended("RESET_BY_DESTINATION", 2));
    EXPECT(way.conserved());
  }
}

TEST_CASE("who speaks second is heard first if it speaks first") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    way.program().greeting = "220 ready";
    CallingProgram caller(way.loop(), way.source().mesh_address());
    REQUIRE(way.until([&] { return caller.seen.received == "220 ready"; }));
    EXPECT(way.program().received().empty());
  }
}

TEST_CASE("a program that never reads stops its writer, and what it was sent is whole when it reads at last") {
  for (const bool between_hosts : {false, true})
    for (const bool source_reads : {false, true}) {
      CAPTURE(between_hosts);
      CAPTURE(source_reads);
      Way way(between_hosts);
      CallingProgram caller(way.loop(), way.source().mesh_address());
      caller.write("!");
      REQUIRE(way.until([&] { return way.program().received() == "!"; }));
      Program::Call& called = *way.program().calls.front();
      net::Stream& reader = source_reads ? *caller.stream : *called.stream;
      net::Stream& writer = source_reads ? *called.stream : *caller.stream;
      const char* const moved = source_reads ? "meshd_proxy_received_bytes_total" : "meshd_proxy_sent_bytes_total";
      reader.pause_reading();
      const Bytes much(48 << 20, 'x');  // more than the kernel's buffers of all legs take
      writer.write(much);
      for (double before = -1; before != way.source().metric(moved);) {
        before = way.source().metric(moved);
        (void)way.loop().run_until([] { return false; }, milliseconds(50));
      }
      EXPECT_GE(writer.queued_bytes(), 8u << 20);  // these wait where they were written
      const std::string& received = (source_reads ? caller.seen : called.seen).received;
      const std::size_t had = received.size();
      reader.resume_reading();
      for (std::size_t seen = had; seen < had + much.size(); seen = received.size())  // only a stall times out
        REQUIRE(way.until([&] { return received.size() > seen; }));
      EXPECT_EQ(received.size(), had + much.size());
    }
}

TEST_CASE("an instance that refuses is followed by the next one; when all refuse the caller is reset") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    way.add_refusing({"db-7", "db-8"}, false);
    CallingProgram lucky(way.loop(), way.source().mesh_address());
    lucky.write("x");
    REQUIRE(way.until([&] { return way.program().received() == "x"; }));
    EXPECT_EQ(way.source().metric("meshd_proxy_attempt_failures_total", {"CONNECT_REFUSED"}), 2);
    way.add_refusing({"db-4", "db-5", "db-6"}, true);
    CallingProgram caller(way.loop(), way.source().mesh_address());
    EXPECT(caller.is_reset(way.loop()));
    EXPECT_EQ(way.source().metric("meshd_proxy_attempt_failures_total", {"CONNECT_REFUSED"}), 5);
    EXPECT_EQ(way.source().closed("outbound", "CONNECT_REFUSED"), 1);
  }
}

// RFC 6093 tells programs not to use it; the kernel takes the urgent byte out of the stream.
TEST_CASE("urgent data is ignored and disturbs nothing") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    CallingProgram caller(way.loop(), way.source().mesh_address());
    caller.write("ab");
    REQUIRE(way.until([&] { return way.program().received() == "ab"; }));
    REQUIRE_EQ(::send(caller.stream->descriptor(), "!", 1, MSG_OOB), 1);
    caller.write("cd");
    REQUIRE(way.until([&] { return way.program().received() == "abcd"; }));
  }
}

TEST_CASE("accepted = closed + open at every layer while thousands of connections come and go, and nothing is left over") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    const int rounds = between_hosts ? 4 : 50;  // handshakes take their time
    constexpr int kParallel = 40;
    double accepted = 0;
    std::optional<std::ptrdiff_t> files;
    for (int round = 0; round < rounds; ++round) {
      std::vector<std::unique_ptr<CallingProgram>> callers;
      for (int n = 0; n < kParallel; ++n) {
        callers.push_back(std::make_unique<CallingProgram>(way.loop(), way.source().mesh_address()));
        callers.back()->write("x");
      }
      EXPECT(way.conserved());
      REQUIRE(way.until([&] { return way.program().received().size() == kParallel; }));
      EXPECT_EQ(way.source().metric("meshd_proxy_open_connections", {"outbound"}), kParallel);
      EXPECT_EQ(way.program().calls.size(), std::size_t{kParallel});
      for (std::size_t n = 0; n < callers.size(); ++n) {  // some are reset by either side, the others end in order
        n % 4 == 0 ? callers[n]->stream->reset() : callers[n]->stream->shutdown_write();
        n % 4 == 1 ? way.program().calls[n]->stream->reset() : way.program().calls[n]->stream->shutdown_write();
      }
      accepted += kParallel;
      REQUIRE(way.until([&] { return way.source().metric("meshd_proxy_open_connections") == 0; }));
      if (way.two) REQUIRE(way.until([&] { return way.two->b.metric("meshd_proxy_open_connections") == 0; }));
      callers.clear();
      way.program().calls.clear();
      net::settle(way.loop());
      // Calls arrive in any order, so the number that neither side resets, and that are pooled, varies.
      const std::string gauge = "meshd_proxy_pooled_connections";
      const double pooled = way.two ? way.two->a.metric(gauge) + way.two->b.metric(gauge) : 0;
      EXPECT_LE(pooled, 2 * kParallel);
      const std::ptrdiff_t others = open_files() - static_cast<std::ptrdiff_t>(pooled);
      if (!files) files = others;
      EXPECT_EQ(others, *files);
    }
    EXPECT(way.conserved());
    EXPECT_EQ(way.source().metric("meshd_proxy_accepted_total", {"outbound"}), accepted);
    EXPECT_EQ(way.source().metric("meshd_proxy_closed_total", {"outbound"}), accepted);
    if (way.two) EXPECT_EQ(way.two->b.metric("meshd_proxy_closed_total", {"inbound"}), accepted);
  }
}

TEST_CASE("a reset behind the caller's own end frees the connection although the service is silent") {
  for (const bool between_hosts : {false, true}) {
    Way way(between_hosts);
    CallingProgram caller(way.loop(), way.source().mesh_address());
    caller.stream->shutdown_write();
    REQUIRE(way.until([&] { return !way.program().calls.empty() && way.program().calls.back()->seen.ended; }));
    caller.stream->reset();
    EXPECT(way.all_ended("RESET_BY_SOURCE", 1));
  }
}

}  // namespace mesh::proxy::semantics_test
