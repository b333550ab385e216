// The one form of a path: it is its own normal form, and where a program decodes it no segment appears, vanishes or leads upwards.
// Its template is bounded.
#include <algorithm>
#include <cstdint>

#include "base/ascii.h"
#include "base/check.h"
#include "model/routing/http_match.h"
#include "model/routing/path_readings.h"
#include "model/telemetry/path_template.h"

using namespace mesh;

namespace {

// As a program does it. REQUIRES whole encodings.
std::string decoded(std::string_view path) {
  std::string out;
  for (std::size_t at = 0; at < path.size(); ++at) {
    const bool encoded = path[at] == '%';
    CHECK(!encoded || (at + 2 < path.size() && hex_value(path[at + 1]) >= 0 && hex_value(path[at + 2]) >= 0), "{}", path);
    out += encoded ? static_cast<char>(hex_value(path[at + 1]) * 16 + hex_value(path[at + 2])) : path[at];
    if (encoded) at += 2;
  }
  return out;
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto path = model::normal_path({reinterpret_cast<const char*>(data), size});
  if (const auto readings = model::path_readings({reinterpret_cast<const char*>(data), size}); readings && data[0] == '/') {
    for (const std::string& reading : *readings) CHECK(reading.starts_with('/'), "{}", reading);
    CHECK(!path.ok() || std::count(readings->begin(), readings->end(), *path) == 1, "the normal form {} is not a reading", *path);
    CHECK(readings->size() == 1 || !model::is_plain_path(readings->front()));
  }
  if (!path.ok()) {
    const auto plain = model::with_plain_slashes({reinterpret_cast<const char*>(data), size});
    CHECK(!plain || *model::normal_path(*plain) == *plain);
    return 0;
  }
  CHECK(*model::normal_path(model::without_parameters(*path)) == model::without_parameters(*path), "{}", *path);
  const auto again = model::normal_path(*path);
  CHECK(path->size() <= 3 * size && again.ok() && *again == *path, "{}", *path);
  const std::string seen = decoded(*path) + (path->ends_with('/') ? "" : "/");
  CHECK(std::count(seen.begin(), seen.end() - 1, '/') == std::count(path->begin(), path->end(), '/') - path->ends_with('/'), "{}", *path);
  for (const std::string_view ambiguous : {"//", "/./", "/../", "\\"}) CHECK(seen.find(ambiguous) == seen.npos, "{}", *path);
  for (const std::string_view parameter : {"/;", "/.;", "/..;"}) CHECK(path->find(parameter) == path->npos, "{}", *path);
  std::string shape;
  model::append_path_template(shape, *path);
  CHECK(shape.size() <= model::kTemplateBytesMax + (shape.ends_with("/*") ? 2 : 0), "{}", shape);
  return 0;
}
