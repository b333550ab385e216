// Our record layer against those of OpenSSL and GnuTLS, each as client and as server.
#include "base/rng.h"
#include "net/tls/record.h"
#include "tests/unit/net/tls/foreign_tls.h"
#include "tests/unit/net/tls/openssl_process.h"

namespace mesh::net::interop_test {

struct Kind {
  std::string_view name;
  bool gnutls = false;
  bool client = false;
};
constexpr Kind kKinds[] = {{.name = "OpenSSL as server"},
                           {.name = "OpenSSL as client", .client = true},
                           {.name = "GnuTLS as server", .gnutls = true},
                           {.name = "GnuTLS as client", .gnutls = true, .client = true}};

// A connection after its handshake. Ours has socket b; what crosses socket a is carried by until().
struct Link {
  explicit Link(const Kind& kind, std::size_t piece = Bytes::npos) : piece_bytes(piece) {
    const Bytes key = make_key_pem();
    const ForeignTls::Options options{.client = kind.client,
                                      .chain_file = files.put("chain", authority.sign(key, kClientUri, {kServerName}, valid_now())),
                                      .key_file = files.put("key", key),
                                      .root_file = files.put("root", authority.root.certificate_pem)};
    if (kind.gnutls) theirs = std::make_unique<GnutlsPeer>(options);
    else theirs = std::make_unique<OpensslPeer>(options);
    pair.a->resume_reading();
    const auto identity = authority.identity(kServerUri, {kServerName});
    if (kind.client) shake_hands(server_options(identity, authority.trust));
    else shake_hands(client_options(identity, authority.trust));
  }

  void shake_hands(auto options) {
    std::optional<Result<std::unique_ptr<TlsStream>>> result;
    const TlsHandshake handshake(pool, std::move(pair.b), std::move(options), [&](auto made) { result.emplace(std::move(made)); });
    REQUIRE(until([&] { return result.has_value(); }));
    INFO(std::string(result->ok() ? "" : result->error().message));
    REQUIRE(result->ok());
    ours = std::move(**result);
    EXPECT_EQ(ours->peer()->uris.at(0), kClientUri);
    ours->set_observer(&seen);
    ours->resume_reading();
    REQUIRE(until([&] { return theirs->secured; }));
  }

  bool until(auto condition) {
    return wait_for(loop, [&] {
      theirs->feed(pair.at_a.received);
      pair.at_a.received.clear();
      pair.a->write(ByteView(theirs->outgoing).substr(0, piece_bytes));
      theirs->outgoing.erase(0, piece_bytes);
      if (!theirs->outgoing.empty()) loop.defer([] {});  // the loop must not wait
      return condition();
    });
  }

  std::size_t piece_bytes;  // of theirs, written at a time
  Loop loop{"test"};
  Authority authority;
  OpensslFiles files;
  HandshakePool pool;
  StreamPair pair{loop};
  RecordingObserver seen;
  std::unique_ptr<ForeignTls> theirs;
  std::unique_ptr<TlsStream> ours;
};

// Sizes from 1 to `most`, small ones as often as large ones.
void in_pieces(ByteView text, std::size_t most, Rng& rng, auto take) {
  while (!text.empty()) {
    const ByteView piece = text.substr(0, 1 + rng.below(most >> rng.below(12)));
    take(piece);
    text.remove_prefix(piece.size());
  }
}

TEST_CASE("1e9 bytes in records of all sizes are the same to us as to OpenSSL and GnuTLS") {
  constexpr std::size_t kRoundBytes = 250'000;
  constexpr std::size_t kRounds = 1'000'000'000 / (2 * kRoundBytes * std::size(kKinds));
  Rng rng(1);
  Bytes noise(2 * kRoundBytes, '\0');
  for (char& each : noise) each = static_cast<char>(rng.next());
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind);
    for (std::size_t round = 0; round < kRounds; ++round) {
      const ByteView there = ByteView(noise).substr(rng.below(kRoundBytes), kRoundBytes);
      const ByteView back = ByteView(noise).substr(rng.below(kRoundBytes), kRoundBytes);
      in_pieces(there, 8 * kRecordPlainBytesMax, rng, [&](ByteView piece) { link.ours->write(piece); });
      in_pieces(back, kRecordPlainBytesMax, rng, [&](ByteView piece) { link.theirs->write_record(piece); });
      REQUIRE(link.until([&] { return link.theirs->received.size() >= kRoundBytes && link.seen.received.size() >= kRoundBytes; }));
      REQUIRE((link.theirs->received == there && link.seen.received == back));
      link.theirs->received.clear();
      link.seen.received.clear();
    }
  }
}

TEST_CASE("a handshake and records of one byte that arrive byte by byte") {
  constexpr ByteView kText = "one at a time";
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind, 1);
    for (std::size_t n = 0; n < kText.size(); ++n) {
      link.ours->write(kText.substr(n, 1));
      link.theirs->write_record(kText.substr(n, 1));
    }
    EXPECT(link.until([&] { return link.seen.received == kText && link.theirs->received == kText; }));
  }
}

TEST_CASE("after their close_notify they still hear us") {
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind);
    link.theirs->close_notify();
    REQUIRE(link.until([&] { return link.seen.ended; }));
    link.ours->write("last words");
    link.ours->shutdown_write();
    REQUIRE(link.until([&] { return link.theirs->ended; }));
    EXPECT_EQ(link.theirs->received, "last words");
  }
}

TEST_CASE("after our close_notify we still hear them") {
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind);
    link.ours->shutdown_write();
    REQUIRE(link.until([&] { return link.theirs->ended; }));
    link.theirs->write_record("last words");
    link.theirs->close_notify();
    REQUIRE(link.until([&] { return link.seen.ended; }));
    EXPECT_EQ(link.seen.received, "last words");
  }
}

TEST_CASE("they understand our alert about a changed record") {
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind);
    link.theirs->write_record("text");
    link.theirs->outgoing.back() ^= 1;
    REQUIRE(link.until([&] { return link.theirs->fatal_alert.has_value(); }));
    EXPECT_EQ(*link.theirs->fatal_alert, static_cast<int>(Alert::BadRecordMac));
    EXPECT_EQ(link.seen.received, "");
  }
}

TEST_CASE("we understand their alert about a changed record") {
  for (const Kind& kind : kKinds) {
    INFO(std::string(kind.name));
    Link link(kind);
    link.ours->write("text");
    REQUIRE(wait_for(link.loop, [&] { return link.pair.at_a.received.size() == 4 + kRecordOverheadBytes; }));
    link.pair.at_a.received.back() ^= 1;
    REQUIRE(link.until([&] { return link.seen.failure.has_value(); }));
    EXPECT_EQ(link.seen.failure->message, fmt::format("the peer aborted the TLS session: {}", alert_text(static_cast<std::uint8_t>(Alert::BadRecordMac))));
  }
}

}  // namespace mesh::net::interop_test
