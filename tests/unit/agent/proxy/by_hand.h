// A peer of a host's mesh port that does what the test wants, also what no agent would do.
#pragma once

#include "agent/proxy/transport/preface.h"
#include "net/tls/tls_stream.h"
#include "tests/unit/agent/proxy/proxy_fixture.h"

namespace mesh::proxy {

// Another agent, made by hand: TLS to the mesh port of a host.
struct ByHand {
  ByHand(TwoHosts& on, std::shared_ptr<const net::TlsIdentity> identity, const std::string& server_name,
         net::TlsVerify verify = {}, std::string_view alpn = kMeshTcpAlpn)
      : two(on),
        connect(on.loop, on.b.proxy->inbound_address(), {.deadline = on.loop.now() + net::kTestPatience},
                [this, identity, server_name, verify, alpn](Result<std::unique_ptr<net::Stream>> result) {
                  REQUIRE(result.ok());
                  net::TlsClientOptions options;
                  options.identity = identity;
                  options.trust = two.a.ids.trust;
                  options.server_name = server_name;
                  options.alpn = {std::string(alpn)};
                  options.verify = verify;
                  handshake = std::make_unique<net::TlsHandshake>(
                      two.pool, std::move(*result), std::move(options),
                      [this](Result<std::unique_ptr<net::TlsStream>> done) {
                        if (!done.ok()) {
                          failure = done.error();
                          return;
                        }
                        stream = std::move(*done);
                        stream->set_observer(&seen);
                        stream->resume_reading();
                      });
                }) {
    REQUIRE(on.until([this] { return stream != nullptr || failure.has_value(); }));
  }
  Result<PrefaceStatus> status() {
    FrameReader reader;
    ByteView data = seen.received;
    MESH_TRY(whole, reader.feed(data));
    if (!whole) return error(Code::NotFound, "no status");
    return reader.status();
  }

  TwoHosts& two;
  net::RecordingObserver seen;
  std::optional<Error> failure;
  std::unique_ptr<net::TlsStream> stream;
  std::unique_ptr<net::TlsHandshake> handshake;
  net::StreamConnect connect;
};

inline std::string db_name() { return model::service_sni("db", kTestDc, kTestDomain); }

}  // namespace mesh::proxy
