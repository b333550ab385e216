// Any discovery request is rejected, or gets one bounded response that is not repeated. It never loads
// a service that the caller may not call.
#include <cstdint>

#include "agent/xds/session.h"
#include "base/check.h"

using namespace mesh;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto request = agent::xds::parse_request(ByteView(reinterpret_cast<const char*>(data), size));
  if (!request.ok()) return 0;
  CHECK(request->names.size() <= agent::xds::kNamesMax);

  proxy::ProxySnapshot snapshot;  // denies every call
  snapshot.trust_domain = "cluster.mesh";
  snapshot.datacenter = "dc1";
  agent::xds::Session session("web");
  CHECK(!session.on_request(*request));
  CHECK(session.update(snapshot));
  const std::vector<Bytes> responses = session.poll({});
  CHECK(responses.size() <= 1);
  for (const Bytes& response : responses) CHECK(response.size() < 4 << 20);
  CHECK(session.services().empty());
  CHECK(session.update(snapshot) && session.poll({}).empty());
  return 0;
}
