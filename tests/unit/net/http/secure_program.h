#pragma once

#include "base/clock.h"
#include "net/crypto/crypto.h"
#include "net/tls/handshake.h"
#include "tests/unit/net/http/http_fixture.h"

namespace mesh::net {

// An HTTPS server for "localhost", with a private CA.
struct SecureProgram {
  SecureProgram(Loop& loop, HttpServer& server) {
    const auto root =
        *Signer::make_root({"test", "test.mesh", {wall_now() - hours(1), wall_now() + hours(1)}});
    const Bytes key = make_key_pem();
    const auto signer = Signer::from_pem(root.certificate_pem, root.key_pem);
    const auto request = read_csr(*make_csr(key));
    const auto leaf = signer->sign_leaf({.public_key = request->public_key,
                                         .uri = {},
                                         .dns_names = {"localhost"},
                                         .serial = Bytes("\x01"),
                                         .validity = {wall_now() - hours(1), wall_now() + hours(1)}});
    REQUIRE(leaf.ok());
    const auto identity = TlsIdentity::from_pem(*leaf, key, TlsWorld::Outside);
    REQUIRE(identity.ok());
    root_pem = root.certificate_pem;
    roots = *TrustBundle::from_pem({root.certificate_pem}, TlsWorld::Outside);
    auto made = StreamListener::listen(
        loop, any_loopback_port(), {}, [this, &server, identity = *identity](std::unique_ptr<Stream> stream) {
          TlsServerOptions options;
          options.clients = TlsWorld::Outside;
          options.select = [identity](std::string_view) { return identity; };
          handshakes.push_back(std::make_unique<TlsHandshake>(
              pool, std::move(stream), std::move(options),
              [this, &server](Result<std::unique_ptr<TlsStream>> secured) {
                if (secured.ok()) sessions.push_back(serve_http1(std::move(*secured), {}, server));
              }));
        });
    REQUIRE(made.ok());
    listener = std::move(*made);
  }
  HandshakePool pool{{.threads = 1}};
  std::string root_pem;
  std::shared_ptr<const TrustBundle> roots;
  std::vector<std::unique_ptr<TlsHandshake>> handshakes;
  std::vector<std::unique_ptr<HttpServerSession>> sessions;
  std::unique_ptr<StreamListener> listener;
};

}  // namespace mesh::net
