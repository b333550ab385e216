// TLS against OpenSSL's own client and server, and against Go's (go_test.sh).
#include "net/tls/record.h"
#include "tests/unit/net/tls/openssl_process.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::openssl_test {

struct Setup {
  explicit Setup() {
    server_chain = files.put("server.pem", authority.sign(server_key, kServerUri, {kServerName}, valid_now()));
    client_chain = files.put("client.pem", authority.sign(client_key, kClientUri, {}, valid_now()));
    server_key_path = files.put("server.key", server_key);
    client_key_path = files.put("client.key", client_key);
    root = files.put("root.pem", authority.root.certificate_pem);
  }
  [[nodiscard]] std::shared_ptr<const TlsIdentity> client() const {
    return *TlsIdentity::from_pem(*read_file(client_chain, ByteCount(kCertificatePemBytesMax)), client_key);
  }
  [[nodiscard]] std::shared_ptr<const TlsIdentity> server() const {
    return *TlsIdentity::from_pem(*read_file(server_chain, ByteCount(kCertificatePemBytesMax)), server_key);
  }

  Authority authority;
  OpensslFiles files;
  Bytes server_key = make_key_pem();
  Bytes client_key = make_key_pem();
  std::string server_chain, client_chain, server_key_path, client_key_path, root;
};

// Our server, for one connection of openssl's after the other.
struct OurServer {
  OurServer(Loop& loop, TlsServerOptions server) : options(std::move(server)) {
    auto made = StreamListener::listen(loop, any_loopback_port(), {}, [this](std::unique_ptr<Stream> accepted) {
      handshake = std::make_unique<TlsHandshake>(pool, std::move(accepted), options, [this](auto result) {
        if (!result.ok()) {
          failure = result.error();
          return;
        }
        stream = std::move(*result);
        stream->set_observer(&at);
        stream->resume_reading();
      });
    });
    REQUIRE(made.ok());
    listener = std::move(*made);
    where = listener->local().to_string();
  }
  HandshakePool pool;
  TlsServerOptions options;
  RecordingObserver at;
  std::unique_ptr<StreamListener> listener;
  std::unique_ptr<TlsHandshake> handshake;
  std::unique_ptr<TlsStream> stream;
  std::optional<Error> failure;
  std::string where;
};

TEST_CASE("openssl s_client talks to our server, with its certificate") {
  Loop loop("test");
  Setup setup;
  TlsServerOptions options = server_options(setup.server(), setup.authority.trust);
  options.alpn = {"h2"};
  OurServer ours(loop, std::move(options));
  OpensslProcess theirs(loop, {"s_client", "-connect", ours.where, "-servername", kServerName, "-CAfile", setup.root,
                               "-verify_return_error", "-verify_hostname", kServerName, "-cert", setup.client_chain, "-key",
                               setup.client_key_path, "-alpn", "h2", "-quiet"});
  REQUIRE(wait_for(loop, [&] { return ours.stream != nullptr || ours.failure.has_value(); }));
  INFO(std::string(ours.failure ? ours.failure->message : ""));
  CAPTURE(theirs.at.received);
  REQUIRE(ours.stream != nullptr);
  EXPECT_EQ(ours.stream->peer()->uris.at(0), kClientUri);
  EXPECT_EQ(ours.stream->alpn(), "h2");
  theirs.stream->write("question of openssl\n");
  REQUIRE(wait_for(loop, [&] { return ours.at.received == "question of openssl\n"; }));
  const Bytes answer(100'000, 'y');
  ours.stream->write(answer);
  ours.stream->shutdown_write();
  REQUIRE(wait_for(loop, [&] { return theirs.at.received.find(answer) != Bytes::npos; }));
  // It answers our close_notify with its own.
  REQUIRE(wait_for(loop, [&] { return ours.at.ended; }));
  EXPECT_FALSE(ours.at.failure.has_value());
}

TEST_CASE("openssl s_client is refused with the right alert") {
  Loop loop("test");
  Setup setup;
  OurServer ours(loop, server_options(setup.server(), setup.authority.trust));
  std::vector<std::string> arguments{"s_client", "-connect", ours.where, "-CAfile", setup.root};
  std::string alert;
  SUBCASE("no certificate") {
    arguments.insert(arguments.end(), {"-servername", kServerName, "-ign_eof"});
    alert = "SSL alert number 116";
  }
  SUBCASE("no certificate in TLS 1.2") {
    arguments.insert(arguments.end(), {"-servername", kServerName, "-tls1_2"});
    alert = "SSL alert number 40";
  }
  SUBCASE("no server name") {
    arguments.insert(arguments.end(), {"-noservername", "-cert", setup.client_chain, "-key", setup.client_key_path});
    alert = "SSL alert number 40";
  }
  SUBCASE("another name") {
    arguments.insert(arguments.end(), {"-servername", "no.such", "-cert", setup.client_chain, "-key", setup.client_key_path});
    alert = "SSL alert number 112";
  }
  SUBCASE("another TLS 1.3 suite") {
    arguments.insert(arguments.end(), {"-servername", kServerName, "-tls1_3", "-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256"});
    alert = "SSL alert number 40";
  }
  SUBCASE("another suite") {
    arguments.insert(arguments.end(), {"-servername", kServerName, "-tls1_2", "-cipher", "ECDHE-ECDSA-CHACHA20-POLY1305"});
    alert = "SSL alert number 40";
  }
  OpensslProcess theirs(loop, arguments);
  REQUIRE(wait_for(loop, [&] { return ours.failure.has_value() || ours.stream != nullptr; }));
  REQUIRE(ours.failure.has_value());
  CAPTURE(ours.failure->message);
  EXPECT_NE(ours.failure->message.find("this host rejected the client"), std::string::npos);
  theirs.finish(loop);
  CAPTURE(theirs.at.received);
  EXPECT(theirs.said(alert));
}

TEST_CASE("openssl s_client takes a session with our server up again") {
  Loop loop("test");
  Setup setup;
  OurServer ours(loop, server_options(setup.server(), setup.authority.trust));
  const std::string session = setup.files.dir.path() + "/session";
  for (const bool again : {false, true}) {
    OpensslProcess theirs(loop, {"s_client", "-connect", ours.where, "-servername", kServerName, "-CAfile", setup.root, "-cert",
                                 setup.client_chain, "-key", setup.client_key_path, again ? "-sess_in" : "-sess_out", session});
    REQUIRE(wait_for(loop, [&] { return ours.stream != nullptr && theirs.said("Verify return code"); }));
    CAPTURE(theirs.at.received);
    EXPECT_EQ(theirs.said("Reused, TLSv1.3"), again);
    EXPECT_EQ(ours.pool.resumed_total(), again ? 1 : 0);
    EXPECT_EQ(ours.stream->peer()->uris.at(0), kClientUri);
    theirs.stream->write("question of openssl\n");
    REQUIRE(wait_for(loop, [&] { return ours.at.received == "question of openssl\n"; }));
    ours.stream->write("after the ticket\n");
    REQUIRE(wait_for(loop, [&] { return theirs.said("after the ticket"); }));
    EXPECT_EQ(theirs.finish(loop), 0);
    ours.stream.reset();
    ours.at = {};
  }
}

TEST_CASE("renegotiation asked for by openssl ends the connection") {
  Loop loop("test");
  Setup setup;
  OurServer ours(loop, server_options(setup.server(), setup.authority.trust));
  OpensslProcess theirs(loop, {"s_client", "-connect", ours.where, "-servername", kServerName, "-CAfile", setup.root, "-cert",
                               setup.client_chain, "-key", setup.client_key_path, "-tls1_2"});
  REQUIRE(wait_for(loop, [&] { return ours.stream != nullptr && theirs.said("Verify return code"); }));
  theirs.stream->write("R\n");
  REQUIRE(wait_for(loop, [&] { return ours.at.failure.has_value(); }));
  CAPTURE(ours.at.failure->message);
  EXPECT_NE(ours.at.failure->message.find("renegotiation"), std::string::npos);
}

// openssl's server, which answers lines backwards.
struct TheirServer {
  TheirServer(Loop& loop, const Setup& setup, const std::string& connections)
      : TheirServer(loop, {"s_server", "-accept", "127.0.0.1:0", "-naccept", connections, "-rev", "-cert", setup.server_chain, "-key",
                           setup.server_key_path, "-CAfile", setup.root, "-Verify", "2", "-verify_return_error", "-alpn", "h2"}) {}
  TheirServer(Loop& loop, std::vector<std::string> arguments) : process(loop, std::move(arguments)) {
    REQUIRE(wait_for(loop, [this] { return process.said("ACCEPT 127.0.0.1:") && process.at.received.back() == '\n'; }));
    const std::size_t place = process.at.received.find("127.0.0.1:");
    const auto parsed = Endpoint::parse(process.at.received.substr(place, process.at.received.find('\n', place) - place));
    REQUIRE(parsed.ok());
    where = *parsed;
  }
  OpensslProcess process;
  Endpoint where;
};

// Our client's connection to it.
struct OurClient {
  OurClient(Loop& loop, HandshakePool& pool, const Endpoint& where, TlsClientOptions options)
      : connect(loop, where, {.deadline = loop.now() + kTestPatience}, [&, options](auto connected) {
          REQUIRE(connected.ok());
          handshake = std::make_unique<TlsHandshake>(pool, std::move(*connected), options, [this](auto result) {
            if (result.ok()) stream = std::move(*result);
            else failure = result.error();
          });
        }) {
    REQUIRE(wait_for(loop, [this] { return stream != nullptr || failure.has_value(); }));
  }
  std::unique_ptr<TlsHandshake> handshake;
  std::unique_ptr<TlsStream> stream;
  std::optional<Error> failure;
  StreamConnect connect;
};

TEST_CASE("our client talks to openssl s_server, and takes the session up again") {
  Loop loop("test");
  Setup setup;
  TheirServer theirs(loop, setup, "2");
  TlsClientOptions options = client_options(setup.client(), setup.authority.trust);
  options.alpn = {"h2"};
  HandshakePool pool;
  for (const bool again : {false, true}) {
    OurClient ours(loop, pool, theirs.where, options);
    INFO(std::string(ours.failure ? ours.failure->message : ""));
    CAPTURE(theirs.process.at.received);
    REQUIRE(ours.stream != nullptr);
    EXPECT_EQ(pool.resumed_total(), again ? 1 : 0);
    EXPECT_EQ(ours.stream->alpn(), "h2");
    EXPECT_EQ(ours.stream->peer()->uris.at(0), kServerUri);
    RecordingObserver at;
    ours.stream->set_observer(&at);
    ours.stream->resume_reading();
    ours.stream->write("abcdef\n");
    REQUIRE(wait_for(loop, [&] { return at.received == "fedcba\n"; }));
    ours.stream->shutdown_write();
    REQUIRE(wait_for(loop, [&] { return at.ended || at.failure; }));
    EXPECT_FALSE(at.failure.has_value());
  }
}

TEST_CASE("our client does not believe openssl s_server under another root") {
  Loop loop("test");
  Setup setup;
  TheirServer theirs(loop, setup, "1");
  HandshakePool pool;
  OurClient ours(loop, pool, theirs.where, client_options(setup.client(), Authority("other root").trust));
  EXPECT_EQ(ours.stream, nullptr);
  REQUIRE(wait_for(loop, [&] { return theirs.process.said("alert unknown ca"); }));
}

// Returns our client's error, or "accepted".
std::string connect_to_large_server(std::size_t names, std::size_t client_cas, const std::string& version) {
  Loop loop("test");
  Setup setup;
  std::string extensions = "[v3]\nsubjectAltName=DNS:db";
  for (std::size_t n = 0; n < names; ++n) extensions += fmt::format(",DNS:host-{:04}.services.example.com", n);
  const std::string certificate = setup.files.dir.path() + "/large.pem";
  OpensslProcess request(loop, {"req", "-x509", "-subj", "/CN=db", "-key", setup.server_key_path, "-out", certificate, "-extensions", "v3",
                                "-config", setup.files.put("config", extensions)});
  REQUIRE(request.finish(loop) == 0);
  Bytes authorities = setup.authority.root.certificate_pem;
  for (std::size_t n = 0; n < client_cas; ++n) authorities += Authority(fmt::format("{:040}", n)).root.certificate_pem;
  const TheirServer theirs(loop, {"s_server", "-accept", "127.0.0.1:0", version, "-rev", "-cert", certificate, "-key", setup.server_key_path,
                                  "-verify", "1", "-CAfile", setup.files.put("clients.pem", authorities)});
  HandshakePool pool;
  const auto trust = TrustBundle::from_pem({*read_file(certificate, ByteCount(kOutsidePemBytesMax))}, TlsWorld::Outside);
  REQUIRE(trust.ok());
  const OurClient ours(loop, pool, theirs.where, {.trust = *trust, .server_name = "db"});
  return ours.failure ? ours.failure->message : "accepted";
}

TEST_CASE("an outside server may have many names or client CAs, and a message that is too large is named") {
  for (const char* version : {"-tls1_2", "-tls1_3"}) {
    CAPTURE(version);
    EXPECT_EQ(connect_to_large_server(1400, 0, version), "accepted");
    EXPECT_EQ(connect_to_large_server(0, 300, version), "accepted");
    EXPECT_NE(connect_to_large_server(2100, 0, version).find("bytes is too large"), std::string::npos);
  }
}

TEST_CASE("our server skips the early data of a client that has another server's ticket") {
  Loop loop("test");
  Setup setup;
  const std::string session = setup.files.dir.path() + "/session";
  const TheirServer previous(loop, {"s_server", "-accept", "127.0.0.1:0", "-early_data", "-cert", setup.server_chain, "-key", setup.server_key_path});
  OpensslProcess first(loop, {"s_client", "-connect", previous.where.to_string(), "-servername", kServerName, "-sess_out", session});
  first.stream->write("a question\n");
  REQUIRE(wait_for(loop, [&] { return previous.process.said("a question"); }));
  previous.process.stream->write("after the tickets\n");
  REQUIRE(wait_for(loop, [&] { return first.said("after the tickets"); }));
  for (const char* groups : {"X25519", "X448:P-256"}) {  // the second needs a HelloRetryRequest
    CAPTURE(groups);
    OurServer ours(loop, {.clients = TlsWorld::Outside, .select = [identity = setup.server()](std::string_view) { return identity; }});
    OpensslProcess theirs(loop, {"s_client", "-connect", ours.where, "-servername", kServerName, "-groups", groups, "-sess_in", session,
                                 "-early_data", setup.files.put("early", Bytes(9000, 'e'))});
    REQUIRE(wait_for(loop, [&] { return ours.stream != nullptr || ours.failure.has_value(); }));
    INFO(std::string(ours.failure ? ours.failure->message : ""));
    REQUIRE(ours.stream != nullptr);
    theirs.stream->write("late\n");
    REQUIRE(wait_for(loop, [&] { return ours.at.received.ends_with('\n') && theirs.said("Early data was"); }));
    EXPECT_EQ(ours.at.received, "late\n");
    EXPECT(theirs.said("Early data was rejected"));
  }
}

// Updates our key and requests an update of the peer's, since Go never starts one.
void expect_echo_after_key_update(Loop& loop, std::unique_ptr<TlsStream> secured) {
  REQUIRE(secured != nullptr);
  HandedStream handed = secured->hand_over();
  HandedTls& tls = *handed.state.tls;
  const Bytes read_secret = tls.read.secret;
  char record[kKeyUpdateRecordBytes];
  handed.state.unsent.append(record, RecordWriter(tls.write).write(RecordType::Handshake, Bytes{24, 0, 0, 1, 1}, record));
  tls.write = derive_next_traffic_key(RecordFormat::Tls13Aes128, tls.write.secret);
  tls.write.update_requested = true;  // the stream sends a second one
  RecordingObserver at;
  const auto stream = take_over(loop, std::move(handed)).value();
  stream->set_observer(&at);
  stream->resume_reading();
  const Bytes text = random_bytes(200'000);
  stream->write(text);
  stream->shutdown_write();
  REQUIRE(wait_for(loop, [&] { return at.ended; }));
  EXPECT((at.received == text));
  EXPECT_NE(stream->hand_over().state.tls->read.secret, read_secret);
}

TEST_CASE("Go as a client: resumption and KeyUpdate after a fragmented hello" * doctest::skip()) {
  Loop loop("test");
  Setup setup;
  OurServer ours(loop, server_options(setup.server(), setup.authority.trust));
  OpensslProcess theirs(loop, {setup.client_chain, setup.client_key_path, setup.root, ours.where, kServerName}, "echo_peer");
  CAPTURE(theirs.at.received);
  for (int n = 0; n < 2; ++n) {
    REQUIRE(wait_for(loop, [&] { return ours.stream != nullptr; }));
    EXPECT_EQ(ours.stream->peer()->uris.at(0), kClientUri);
    expect_echo_after_key_update(loop, std::move(ours.stream));
  }
  EXPECT_EQ(theirs.finish(loop), 0);
  EXPECT(theirs.said("resumed: false\nresumed: true"));
}

TEST_CASE("Go as a server: resumption and KeyUpdate after a fragmented hello" * doctest::skip()) {
  Loop loop("test");
  Setup setup;
  OpensslProcess theirs(loop, {setup.server_chain, setup.server_key_path, setup.root}, "echo_peer");
  CAPTURE(theirs.at.received);
  REQUIRE(wait_for(loop, [&] { return theirs.said("\n"); }));
  const Endpoint where = *Endpoint::parse(theirs.at.received.substr(0, theirs.at.received.find('\n')));
  const TlsClientOptions options = client_options(setup.client(), setup.authority.trust);
  HandshakePool pool;
  for (int n = 0; n < 2; ++n) expect_echo_after_key_update(loop, OurClient(loop, pool, where, options).stream);
  EXPECT_EQ(theirs.finish(loop), 0);
  EXPECT(theirs.said("resumed: false\nresumed: true"));
}

}  // namespace mesh::net::openssl_test
