// Answers: the same messages come out however the bytes are cut. Of the first byte, the lowest bit says that the request
// was HEAD, the others choose the cut.
#include <cstdint>

#include "net/http1/writer.h"
#include "tests/fuzz/http1_feed.h"

using namespace mesh::net;

namespace {

std::string print_head(Http1ResponseParser& parser) {
  const HttpResponse response = parser.take_head();
  CHECK(response.status >= 100 && response.status <= 999);
  std::string text = fmt::format("{} {}", response.status, response.reason.value_or("-"));
  CHECK(valid_header_value(text));
  for (const auto& [name, value] : response.headers.fields()) {
    CHECK(valid_header_name(name) && valid_header_value(value), "{}: {}", name, value);
    text += fmt::format("\n{}:{}", name, value);
  }
  return text;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 1) return 0;
  const std::string_view input(reinterpret_cast<const char*>(data) + 1, size - 1);
  const std::size_t cut = piece_bytes(data[0] / 2);
  Http1ResponseParser whole, split;
  for (Http1ResponseParser* parser : {&whole, &split}) parser->expect_no_body((data[0] & 1) != 0);
  const auto at_once = feed_http1(whole, input, input.size() + 1, print_head);
  CHECK(feed_http1(split, input, cut, print_head).text == at_once.text);
  Http1ResponseParser lenient_whole, lenient_split;
  for (Http1ResponseParser* parser : {&lenient_whole, &lenient_split}) parser->set_lenient(true);
  CHECK(feed_http1(lenient_split, input, cut, print_head).text == feed_http1(lenient_whole, input, input.size() + 1, print_head).text);
  return 0;
}
