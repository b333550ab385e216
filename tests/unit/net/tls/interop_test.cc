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
  TlsVersion version = TlsVersion::Tls13;
};
constexpr Kind kKinds[] = {{.name = "OpenSSL as server"},
                           {.name = "OpenSSL as client", .client = true},
                           {.name = "GnuTLS as server", .gnutls = true},
                           {.name = "GnuTLS as client", .gnutls = true, .client = true},
                           {.name = "OpenSSL as TLS 1.2 server", .version = TlsVersion::Tls12},
                           {.name = "OpenSSL as TLS 1.2 client", .client = true, .version = TlsVersion::Tls12},
                           {.name = "GnuTLS as TLS 1.2 server", .gnutls = true, .version = TlsVersion::Tls12},
                           {.name = "GnuTLS as TLS 1.2 client", .gnutls = true, .client = true, .version = TlsVersion::Tls12}};

// The settings of both sides, for any number of connections.
struct Peers {
  explicit Peers(const Kind& of_kind, TlsWorld world = TlsWorld::Mesh) : kind(of_kind) {
    const Bytes key = make_key_pem();
    // The second name makes the certificate span several small records.
    const Bytes chain = authority.sign(key, kClientUri, {kServerName, std::string(250, 'a')}, valid_now());
    foreign = {.client = kind.client,
               .chain_file = files.put("chain", chain),
               .key_file = files.put("key", key),
               .root_file = files.put("root", authority.root.certificate_pem),
               .version = kind.version};
    foreign_key_hash = *key_hash_of(key);
    const auto identity = authority.identity(kServerUri, {kServerName});
    const auto trust = *TrustBundle::from_pem({authority.root.certificate_pem}, world);
    server = server_options(identity, trust);
    server.clients = world;
    client = client_options(identity, trust);
    client.host = "peer";
  }

  Kind kind;
  Authority authority;
  OpensslFiles files;
  ForeignTls::Options foreign;
  Bytes foreign_key_hash;
  TlsServerOptions server;
  TlsClientOptions client;
};

// A connection after its handshake. Ours has socket b; what crosses socket a is carried by until().
struct Link {
  explicit Link(const Kind& kind, std::size_t piece = Bytes::npos) : Link(Peers(kind), piece) {}
  explicit Link(const Peers& peers, std::size_t piece = Bytes::npos) : piece_bytes(piece) {
    if (peers.kind.gnutls) theirs = std::make_unique<GnutlsPeer>(peers.foreign);
    else theirs = std::make_unique<OpensslPeer>(peers.foreign);
    pair.a->resume_reading();
    if (peers.kind.client) shake_hands(peers.server);
    else shake_hands(peers.client);
    EXPECT_EQ(ours->peer()->key_hash, peers.foreign_key_hash);
    EXPECT(ours->version() == peers.kind.version);
    if (peers.server.clients == TlsWorld::Mesh) EXPECT_EQ(ours->peer()->uris.at(0), kClientUri);
    echo("the tickets have arrived");
  }

  void echo(const Bytes& text) {
    theirs->write_record(text);
    REQUIRE(until([&] { return seen.received == text; }));
    ours->write(std::exchange(seen.received, {}));
    REQUIRE(until([&] { return theirs->received == text; }));
    theirs->received.clear();
  }

  void shake_hands(auto options) {
    std::optional<Result<std::unique_ptr<TlsStream>>> result;
    const TlsHandshake handshake(pool, std::move(pair.b), std::move(options), [&](auto made) { result.emplace(std::move(made)); });
    REQUIRE(until([&] { return result.has_value(); }));
    INFO(std::string(result->ok() ? "" : result->error().message));
    REQUIRE(result->ok());
    ours = std::move(**result);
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

TEST_CASE("sessions resume, also with fragmented messages and after a HelloRetryRequest") {
  for (const Kind& kind : kKinds) {
    for (const int variant : {0, 1, 2, 3}) {
      INFO(std::string(kind.name), ", variant ", variant);
      Peers peers(kind);
      peers.foreign.fragments = (variant & 1) != 0;
      peers.foreign.retry_hello = (variant & 2) != 0;
      for (const bool again : {false, true}) {
        Link link(peers);
        EXPECT_EQ(link.theirs->resumed(), again);
        EXPECT_EQ(link.pool.resumed_total(), again ? 1 : 0);
        if (kind.client && !again) peers.foreign.session = link.theirs->saved_session();
      }
    }
  }
}

TEST_CASE("every cipher carries full records, and survives key updates in both directions") {
  struct Cipher {
    RecordFormat format;
    const char* openssl;
    const char* gnutls;
  };
  constexpr Cipher kCiphers[] = {{RecordFormat::Tls12Aes128, "ECDHE-ECDSA-AES128-GCM-SHA256", "AES-128-GCM"},
                                 {RecordFormat::Tls12Aes256, "ECDHE-ECDSA-AES256-GCM-SHA384", "AES-256-GCM"},
                                 {RecordFormat::Tls12ChaCha20, "ECDHE-ECDSA-CHACHA20-POLY1305", "CHACHA20-POLY1305"},
                                 {RecordFormat::Tls13Aes128, "TLS_AES_128_GCM_SHA256", "AES-128-GCM"},
                                 {RecordFormat::Tls13Aes256, "TLS_AES_256_GCM_SHA384", "AES-256-GCM"},
                                 {RecordFormat::Tls13ChaCha20, "TLS_CHACHA20_POLY1305_SHA256", "CHACHA20-POLY1305"}};
  for (const Kind& kind : kKinds) {
    for (const Cipher& cipher : kCiphers) {
      if (layout_of(cipher.format).version != kind.version) continue;
      INFO(std::string(kind.name), ", ", std::string(cipher.openssl));
      Peers peers(kind, TlsWorld::Outside);
      peers.foreign.cipher = kind.gnutls ? cipher.gnutls : cipher.openssl;
      Link link(peers);
      const bool updates = kind.version == TlsVersion::Tls13;
      for (const bool request : {false, true, true}) {
        link.echo(random_bytes(kRecordPlainBytesMax));
        link.echo(random_bytes(kRecordPlainBytesMax));
        if (updates) link.theirs->update_key(request);
      }
      link.echo("one record");
      const HandedTls state = *link.ours->hand_over().state.tls;
      EXPECT(static_cast<RecordFormat>(state.write.format) == cipher.format);
      EXPECT_EQ(state.write.sequence == 1 && state.read.sequence == 1, updates);
    }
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
    REQUIRE(wait_for(link.loop, [&] { return link.pair.at_a.received.size() > 4 + kGcmTagBytes; }));
    link.pair.at_a.received.back() ^= 1;
    REQUIRE(link.until([&] { return link.seen.failure.has_value(); }));
    EXPECT_EQ(link.seen.failure->message, fmt::format("the peer aborted the TLS session: {}", alert_text(static_cast<std::uint8_t>(Alert::BadRecordMac))));
  }
}

}  // namespace mesh::net::interop_test
