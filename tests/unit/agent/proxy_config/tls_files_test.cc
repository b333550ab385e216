#include "agent/proxy_config/tls_files.h"

#include "base/clock.h"
#include "base/os/file.h"
#include "net/crypto/crypto.h"
#include "net/tls/identity.h"
#include "tests/unit/net/net_fixture.h"

namespace mesh::agent::tls_files_test {

// A root, which will do for any certificate here.
net::Signer::Root pair_of_files(Duration left = hours(1)) {
  return *net::Signer::make_root({"test", "test.mesh", {wall_now() - hours(2), wall_now() + left}});
}

struct World {
  World() : files(std::move(TempDir::make("tls-files")).value()) {
    model::Node node;
    node.id = model::NodeId("aaaaaaaa-0000-4000-8000-000000000001");
    local = LocalState(node);
    edge.name = "edge";
    edge.ingress.resize(1);
    edge.ingress[0].bind = "0.0.0.0:443";
    edge.ingress[0].service = "web";
    edge.ingress[0].tls = {files.file("crt"), files.file("key")};
    edge.tls = {"db.example.com", files.file("crt")};
  }
  void write(const net::Signer::Root& pair) const {
    REQUIRE(write_file_atomic(files.file("crt"), pair.certificate_pem).ok());
    REQUIRE(write_file_atomic(files.file("key"), pair.key_pem).ok());
  }
  // As SIGHUP does.
  void reload() {
    REQUIRE(local.add_service(edge, {.source = Source::File}).ok());
    const int before = changes;
    tls.update(local);
    REQUIRE(net::wait_for(loop, [&] { return changes != before; }));
  }
  [[nodiscard]] const TlsFileContent* content(const std::optional<TlsFileNames>& names) const {
    const auto found = tls.contents()->find(*names);
    return found == tls.contents()->end() ? nullptr : &found->second;
  }

  net::Loop loop{"test"};
  MetricRegistry metrics;
  TempDir files;
  LocalState local{model::Node{}};
  model::ServiceDefinition edge;
  int changes = 0;
  TlsFiles tls{loop, metrics, [this] { ++changes; }};
};

TEST_CASE("files for TLS are read with the services and again later; what cannot be used leaves the one before") {
  World world;
  world.reload();  // they are not there
  EXPECT(world.tls.contents()->empty());
  const net::Signer::Root first = pair_of_files(), second = pair_of_files();
  world.write(first);
  world.reload();
  const auto ingress = files_of(world.edge.ingress[0].tls), service = files_of(world.edge.tls);
  REQUIRE(world.content(ingress) != nullptr);
  REQUIRE(world.content(service) != nullptr);
  const auto before = world.content(ingress)->identity;
  EXPECT(before != nullptr);
  EXPECT(world.content(service)->roots != nullptr);
  world.write({second.certificate_pem, first.key_pem});  // half of a renewal
  world.reload();
  EXPECT(world.content(ingress)->identity == before);
  EXPECT(world.metrics.prometheus_text().find("meshd_proxy_tls_files_unusable 1") != std::string::npos);
  world.write(second);
  world.reload();
  EXPECT(world.content(ingress)->identity != before);
  EXPECT(world.metrics.prometheus_text().find("meshd_proxy_tls_files_unusable 0") != std::string::npos);
  EXPECT(world.metrics.prometheus_text().find("meshd_proxy_tls_file_expires_seconds{file=\"" + world.files.file("crt") + "\"}") != std::string::npos);
}

TEST_CASE("a certificate that has expired is shown all the same, and told") {
  World world;
  world.write(pair_of_files(-hours(1)));
  world.reload();
  EXPECT(world.content(files_of(world.edge.ingress[0].tls))->identity != nullptr);
  EXPECT(world.metrics.prometheus_text().find("meshd_proxy_tls_files_unusable 1") != std::string::npos);
}

}  // namespace mesh::agent::tls_files_test
