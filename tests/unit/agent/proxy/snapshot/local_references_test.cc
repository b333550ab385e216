#include "agent/proxy/snapshot/local_references.h"

#include "tests/test.h"

namespace mesh::proxy::local_references_test {

TEST_CASE("local references count once in the shared object, and keep it after the snapshot has changed") {
  auto shared = std::make_shared<const int>(7);
  const std::weak_ptr<const int> watched = shared;
  LocalReferences references;
  std::vector<std::shared_ptr<const int>> requests(1, references.to(shared));
  requests.push_back(references.to(shared));
  EXPECT_EQ(shared.use_count(), 2);
  EXPECT(references.to(std::shared_ptr<const int>()) == nullptr);
  references.clear();
  shared.reset();
  EXPECT_EQ(*requests.back(), 7);
  requests.clear();
  EXPECT(watched.expired());
}

}  // namespace mesh::proxy::local_references_test
