// Catalog rows stay small, and boxing a member changes none of its behavior.
#include "base/schema/message_json.h"
#include "model/service/service.h"
#include "tests/test.h"

namespace mesh::model::row_size_test {

TEST_CASE("instances and checks are compact") {
  // Six more bytes cost a server 1 MiB at 172,000 instances. Box new members that are rarely set.
  EXPECT(sizeof(ServiceInstance) <= 464);
  EXPECT(sizeof(Check) <= 312);
}

TEST_CASE("creating, serializing and decoding a plain instance allocates no boxed member") {
  const ServiceInstance created = instance_of({.name = "web", .port = 80}, NodeId("n"));
  const ServiceInstance decoded = decode<ServiceInstance>(encode(created)).value();
  EXPECT_EQ(to_json(decoded), to_json(created));
  for (const ServiceInstance* row : {&created, &decoded}) {
    EXPECT(!(row->process.allocated() || row->timeouts.allocated() || row->tls.allocated()));
    EXPECT(!(row->http.allocated() || row->proxy.allocated() || row->connect.allocated()));
  }
}

TEST_CASE("a boxed member copies, compares and serializes like an inline one") {
  ServiceInstance row;
  row.http.edit().retries = 2;
  EXPECT_EQ(encode(row), encode(ServiceDefinition{.http = {.retries = 2}}));
  EXPECT(from_json<ServiceInstance>(parse_json(to_json(row)).value()).value() == row);
  ServiceInstance copy = row;
  copy.http.edit().retries = 0;
  EXPECT_EQ(row.http->retries, 2);
  EXPECT(copy != row);
  EXPECT(copy == ServiceInstance{});
  EXPECT_EQ(encode(copy), "");
  EXPECT_EQ(to_json(copy), to_json(ServiceInstance{}));
}

TEST_CASE("a boxed member counts against the decoder's memory limit") {
  const Bytes wire = encode(Check{.definition = CheckDefinition{.tcp = "a:1"}});
  EXPECT(decode<Check>(wire, {.memory_max = sizeof(CheckDefinition)}).ok());
  EXPECT(!decode<Check>(wire, {.memory_max = sizeof(CheckDefinition) - 1}).ok());
}

}  // namespace mesh::model::row_size_test
