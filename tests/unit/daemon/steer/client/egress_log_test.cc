#include "daemon/steer/client/egress_log.h"

#include <string>

#include "base/telemetry/log.h"
#include "tests/test.h"

namespace mesh::daemon::egress_log_test {

class Lines final : public LogSink {
 public:
  Lines() : before_(set_log_sink(this)) {}
  ~Lines() override { set_log_sink(before_); }
  void write(LogLevel, std::string_view line) override {
    ++count;
    last = line;
  }
  int count = 0;
  std::string last{};

 private:
  LogSink* before_;
};

steer::EgressReport refused(std::uint64_t connections, const std::string& to) {
  steer::EgressReport report;
  steer::EgressState& state = report.states.emplace_back();
  state.target = "legacy.service";
  state.egress = steer::Egress::Mesh;
  state.connections = connections;
  steer::Departure& departure = report.fresh.emplace_back();
  departure.target = state.target;
  departure.egress = state.egress;
  departure.address = to;
  departure.protocol = "tcp";
  departure.connections = connections;
  return report;
}

TEST_CASE("a refused destination is told at once with what to try, then no more for ten minutes; all are counted") {
  MetricRegistry metrics;
  EgressLog log(metrics);
  Lines lines;
  const MonoTime start{hours(1)};
  log.take(refused(3, "[2001:db8::1]:443"), start);
  EXPECT_EQ(lines.count, 1);
  EXPECT(lines.last.find("meshctl egress mesh legacy.service --except 2001:db8::1") != std::string::npos);
  log.take(refused(5, "[2001:db8::1]:443"), start + kEgressToldAgainAfter - seconds(1));
  EXPECT_EQ(lines.count, 1);
  log.take(refused(6, "192.0.2.1:443"), start + seconds(1));
  EXPECT_EQ(lines.count, 2);
  log.take(refused(7, "[2001:db8::1]:443"), start + kEgressToldAgainAfter);
  EXPECT_EQ(lines.count, 3);
  const auto counted = [&](std::string_view sum) {
    return metrics.prometheus_text().find(fmt::format("meshd_egress_connections_total{{program=\"legacy.service\",outcome=\"refused\"}} {}\n", sum)) != std::string::npos;
  };
  EXPECT(counted("7"));
  log.take(refused(2, "192.0.2.1:443"), start + seconds(2));  // the policy was taken away and is back
  EXPECT(counted("9"));
}

TEST_CASE("what is only counted is no line of the log") {
  MetricRegistry metrics;
  EgressLog log(metrics);
  Lines lines;
  steer::EgressReport report = refused(3, "192.0.2.1:443");
  report.states[0].egress = report.fresh[0].egress = steer::Egress::Count;
  log.take(report, MonoTime{});
  EXPECT_EQ(lines.count, 0);
  EXPECT(metrics.prometheus_text().find("outcome=\"counted\"} 3") != std::string::npos);
  EXPECT(log.last() == report);
}

}  // namespace mesh::daemon::egress_log_test
