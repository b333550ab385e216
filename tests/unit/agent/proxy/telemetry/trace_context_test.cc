// W3C Trace Context and B3, as tables.
#include "agent/proxy/telemetry/trace_context.h"

#include "tests/test.h"

namespace mesh::proxy::trace_context_test {

const std::string kTrace = "0af7651916cd43dd8448eb211c80319c";
const std::string kSpan = "b7ad6b7169203331";
const std::string kOurs = "00f067aa0ba902b7";

net::HttpHeaders headers_of(std::vector<net::HttpHeaders::Field> fields) {
  net::HttpHeaders headers;
  for (const auto& [name, value] : fields) headers.add(name, value);
  return headers;
}

// "trace span sampling"; empty: malformed.
std::string told(const std::optional<TraceContext>& context) {
  if (!context) return {};
  constexpr std::string_view kSampling[] = {"undecided", "no", "yes", "debug"};
  const auto sampling = kSampling[static_cast<std::size_t>(context->sampling)];
  return context->has_ids() ? fmt::format("{} {} {}", trace_id_text(*context), span_id_text(context->span), sampling) : std::string(sampling);
}

TEST_CASE("traceparent is taken as its specification says, and nothing else") {
  const std::string ids = kTrace + "-" + kSpan;
  const std::string yes = kTrace + " " + kSpan + " yes";
  const std::pair<std::string, std::string> rows[] = {
      {"00-" + ids + "-01", yes},
      {"00-" + ids + "-00", kTrace + " " + kSpan + " no"},
      {"00-" + ids + "-ff", yes},
      {"cc-" + ids + "-01", yes},          // of a later version what we know
      {"cc-" + ids + "-01-what", yes},
      {"cc-" + ids + "-01what", ""},
      {"00-" + ids + "-01-what", ""},
      {"00-" + ids + "-01-", ""},
      {"ff-" + ids + "-01", ""},
      {"0-" + ids + "-01", ""},
      {"00-" + ids + "-0", ""},
      {"00-" + ids + "-0x", ""},
      {"00_" + ids + "-01", ""},
      {"00-" + kTrace + "_" + kSpan + "-01", ""},
      {"00-0AF7651916CD43DD8448EB211C80319C-" + kSpan + "-01", ""},
      {"00-" + std::string(32, '0') + "-" + kSpan + "-01", ""},
      {"00-" + kTrace + "-" + std::string(16, '0') + "-01", ""},
      {"00-" + kTrace.substr(1) + "-" + kSpan + "-001", ""},
      {"", ""},
  };
  for (const auto& row : rows) {
    const auto& text = row.first;
    CAPTURE(text);
    EXPECT_EQ(told(parse_traceparent(text)), row.second);
  }
  EXPECT(parse_traceparent("00-" + ids + "-03")->random);
  EXPECT_FALSE(parse_traceparent("00-" + ids + "-01")->random);
}

TEST_CASE("b3 has ids of 64 or 128 bits, a decision, or both") {
  const std::string ids = kTrace + "-" + kSpan;
  const std::string both = kTrace + " " + kSpan;
  const std::pair<std::string, std::string> rows[] = {
      {ids, both + " undecided"},
      {ids + "-1", both + " yes"},
      {ids + "-0", both + " no"},
      {ids + "-d", both + " debug"},
      {ids + "-1-" + kOurs, both + " yes"},
      {kSpan + "-" + kSpan + "-1", std::string(16, '0') + kSpan + " " + kSpan + " yes"},
      {"0", "no"},
      {"1", "yes"},
      {"d", "debug"},
      {"", ""},
      {"2", ""},
      {"-", ""},
      {kTrace, ""},
      {ids + "-", ""},
      {ids + "-2", ""},
      {ids + "-1-", ""},
      {ids + "-1-" + kOurs + "-", ""},
      {ids + "-1-" + std::string(16, '0'), ""},
      {ids + "1", ""},
      {kTrace.substr(4) + "-" + kSpan, ""},
      {std::string(32, '0') + "-" + kSpan, ""},
  };
  for (const auto& row : rows) {
    const auto& text = row.first;
    CAPTURE(text);
    EXPECT_EQ(told(parse_b3(text)), row.second);
  }
}

TEST_CASE("tracestate is a list of at most 32 pairs") {
  std::string many = "a0=1";
  for (int n = 1; n < 32; ++n) many += fmt::format(",a{}=1", n);
  const std::pair<std::string, bool> rows[] = {
      {"", true},          {"congo=t61rcWkgMzE", true}, {"rojo=00f067aa0ba902b7,congo=t61r cWk", true}, {" a=1 ,\t, b@c=2", true}, {many, true},
      {many + ",b=1", false}, {std::string(32, ','), true}, {std::string(33, ','), false}, {"a", false},              {"a=", false},                                    {"=1", false},             {"A=1", false},
      {"a=1=2", false},    {"a=\x7f", false},           {"_a=1", false},                                  {std::string(257, 'a') + "=1", false}, {"a=" + std::string(257, '1'), false},
  };
  for (const auto& row : rows) {
    const auto& text = row.first;
    CAPTURE(text);
    EXPECT_EQ(is_tracestate(text), row.second);
  }
}

TEST_CASE("the first well-formed context of a request counts") {
  const std::string w3c = "00-" + kTrace + "-" + kSpan + "-01";
  const std::string b3 = kTrace + "-" + kOurs + "-0";
  EXPECT_EQ(told(read_trace(headers_of({{"B3", b3}, {"Traceparent", w3c}})).context), kTrace + " " + kSpan + " yes");
  EXPECT_EQ(told(read_trace(headers_of({{"traceparent", "00"}, {"b3", b3}})).context), kTrace + " " + kOurs + " no");
  EXPECT_EQ(told(read_trace(headers_of({{"traceparent", w3c}, {"traceparent", w3c}})).context), "undecided");  // which one?
  EXPECT_EQ(told(read_trace(headers_of({{"X-B3-TraceId", kTrace}, {"X-B3-SpanId", kSpan}, {"X-B3-Sampled", "1"}})).context), kTrace + " " + kSpan + " yes");
  EXPECT_EQ(told(read_trace(headers_of({{"X-B3-TraceId", kTrace}, {"X-B3-SpanId", kSpan}, {"X-B3-Flags", "1"}})).context), kTrace + " " + kSpan + " debug");
  EXPECT_EQ(told(read_trace(headers_of({{"X-B3-Sampled", "0"}})).context), "no");
  EXPECT_EQ(told(read_trace(headers_of({{"X-B3-Sampled", "false"}})).context), "no");
  EXPECT_EQ(told(read_trace(headers_of({{"X-B3-Sampled", "true"}})).context), "yes");
  for (const auto& [name, value] : {std::pair("X-B3-Sampled", "maybe"), std::pair("X-B3-ParentSpanId", "-"), std::pair("X-B3-SpanId", "")})
    EXPECT_EQ(told(read_trace(headers_of({{name, value}, {"X-B3-TraceId", kTrace}, {"X-B3-SpanId", kSpan}})).context), "undecided");
  EXPECT_EQ(read_trace(headers_of({{"traceparent", w3c}, {"tracestate", "a=1"}, {"tracestate", ""}, {"tracestate", "b=2"}})).state, "a=1,b=2");
  EXPECT_EQ(read_trace(headers_of({{"traceparent", w3c}, {"tracestate", "a"}})).state, "");
  EXPECT_EQ(read_trace(headers_of({{"traceparent", "?"}, {"tracestate", "a=1"}})).state, "");
}

TEST_CASE("B3's debug flag lasts beside a traceparent of the same trace that is sampled") {
  const auto sampling = [](const std::string& flags, const std::string& trace) {
    return read_trace(headers_of({{"traceparent", "00-" + kTrace + "-" + kSpan + "-" + flags}, {"b3", trace + "-" + kSpan + "-d"}})).context.sampling;
  };
  EXPECT(sampling("01", kTrace) == Sampling::Debug);
  EXPECT(sampling("00", kTrace) == Sampling::No);
  EXPECT(sampling("01", kSpan) == Sampling::Yes);
}

TEST_CASE("who came with B3 leaves with B3, too, and nothing malformed is passed on") {
  const auto after = [](std::vector<net::HttpHeaders::Field> fields, std::uint64_t parent = 0) {
    net::HttpHeaders headers = headers_of(std::move(fields));
    TraceHead head = read_trace(headers);
    head.context.trace_low |= 1;  // a new trace, where there was none
    head.context.span = 0x00f067aa0ba902b7;
    if (head.context.sampling == Sampling::Undecided) head.context.sampling = Sampling::No;
    head.parent = parent;
    write_trace(head, headers);
    std::string all;
    for (const auto& [name, value] : headers.fields()) all += fmt::format("{}: {}\n", name, value);
    return all;
  };
  const std::string one = std::string(31, '0') + "1";
  const std::string short_one = std::string(15, '0') + "1";
  const std::string trace = "0af7651916cd43dd8448eb211c80319d";
  EXPECT_EQ(after({{"host", "db"}, {"traceparent", "x"}, {"tracestate", "a=1"}}), "host: db\ntraceparent: 00-" + one + "-" + kOurs + "-00\n");
  EXPECT_EQ(after({{"traceparent", "00-" + kTrace + "-" + kSpan + "-03"}, {"tracestate", "a=1"}}), "traceparent: 00-" + trace + "-" + kOurs + "-03\ntracestate: a=1\n");
  EXPECT_EQ(after({{"b3", "x"}}), "traceparent: 00-" + one + "-" + kOurs + "-00\nb3: " + short_one + "-" + kOurs + "-0\n");
  EXPECT_EQ(after({{"b3", kTrace + "-" + kSpan + "-d"}}, 0xb7ad6b7169203331), "traceparent: 00-" + trace + "-" + kOurs + "-01\nb3: " + trace + "-" + kOurs + "-d-" + kSpan + "\n");
  EXPECT_EQ(after({{"X-B3-TraceId", kTrace}, {"X-B3-SpanId", kSpan}, {"X-B3-Sampled", "1"}}, 0xb7ad6b7169203331),
            "traceparent: 00-" + trace + "-" + kOurs + "-01\nx-b3-traceid: " + trace + "\nx-b3-spanid: " + kOurs + "\nx-b3-parentspanid: " + kSpan + "\nx-b3-sampled: 1\n");
}

}  // namespace mesh::proxy::trace_context_test
