// A nameConstraints extension followed by GeneralNames. A list of names passes only if each name passes
// alone.
#include <cstdint>
#include <vector>

#include "base/check.h"
#include "net/tls/name_constraints.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace mesh;
  using namespace mesh::net;
  const ByteView input(reinterpret_cast<const char*>(data), size);
  ByteView rest = input;
  (void)take_der(rest);
  const ByteView constraints = input.substr(0, size - rest.size());
  std::vector<DerElement> names;
  while (const auto name = take_der(rest)) names.push_back(*name);
  if (!check_names(constraints, names).ok()) return 0;
  for (const DerElement& name : names) CHECK(check_names(constraints, {&name, 1}).ok());
  return 0;
}
