// TLS with others than our own programs, whose certificates an operator brings.
#include "tests/unit/net/tls/openssl_process.h"
#include "tests/unit/net/tls/tls_fixture.h"

namespace mesh::net::outside_test {

// A self-signed certificate as operators make them.
struct Site {
  Site(Loop& loop, const std::vector<std::string>& kind, const std::string& name = "db.example.com") {
    const std::string certificate_path = files.dir.path() + "/site.crt", key_path = files.dir.path() + "/site.key";
    std::vector<std::string> words{"req", "-x509", "-nodes", "-subj", "/CN=site", "-addext", "subjectAltName=DNS:" + name, "-out", certificate_path, "-keyout", key_path};
    words.insert(words.end(), kind.begin(), kind.end());
    OpensslProcess made(loop, words);
    REQUIRE(made.finish(loop) == 0);
    certificate = *read_file(certificate_path, ByteCount(kCertificatePemBytesMax));
    key = *read_file(key_path, ByteCount(kCertificatePemBytesMax));
  }
  [[nodiscard]] TlsServerOptions server() const {
    TlsServerOptions options;
    auto made = TlsIdentity::from_pem(certificate, key, TlsWorld::Outside);
    INFO(std::string(made.ok() ? "" : made.error().message));
    REQUIRE(made.ok());
    options.clients = TlsWorld::Outside;
    options.select = [identity = *made](std::string_view) { return identity; };
    return options;
  }
  [[nodiscard]] TlsClientOptions client(const std::string& name = "db.example.com") const {
    TlsClientOptions options;
    options.trust = *TrustBundle::from_pem({certificate}, TlsWorld::Outside);
    options.server_name = name;
    return options;
  }
  OpensslFiles files;
  Bytes certificate, key;
};

const std::vector<std::string> kRsa{"-newkey", "rsa:2048"};
const std::vector<std::string> kP384{"-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384", "-sha384"};

TEST_CASE("a server with an operator's certificate is believed under its name, by RSA and by other curves") {
  Loop loop("test");
  HandshakePool pool;
  for (const auto& kind : {kRsa, kP384}) {
    const Site site(loop, kind);
    TlsAttempt attempt(loop, pool, site.client(), site.server());
    REQUIRE(attempt.finish(loop));
    INFO(std::string(attempt.a_failure ? attempt.a_failure->message : ""));
    REQUIRE(attempt.a != nullptr);
    REQUIRE(attempt.b != nullptr);
    EXPECT_EQ(attempt.b->server_name(), "db.example.com");
    attempt.a->set_observer(&attempt.at_a);
    attempt.b->set_observer(&attempt.at_b);
    attempt.b->resume_reading();
    attempt.a->write("question");
    REQUIRE(wait_for(loop, [&] { return attempt.at_b.received == "question"; }));
  }
}

TEST_CASE("another name, another root and a certificate that has ended are refused") {
  Loop loop("test");
  HandshakePool pool;
  const Site site(loop, kRsa);
  TlsClientOptions client = site.client("other.example.com");
  TlsServerOptions server = site.server();
  std::string told = "it was issued for another name";
  SUBCASE("name") {}
  SUBCASE("root") {
    client = Site(loop, kRsa).client();
    told = "its issuer is not trusted";
  }
  SUBCASE("ended") {
    const Authority authority;
    const Bytes key = make_key_pem();
    const Bytes ended = authority.sign(key, {}, {"db.example.com"}, {wall_now() - hours(2), wall_now() - hours(1)});
    server.select = [identity = *TlsIdentity::from_pem(ended, key, TlsWorld::Outside)](std::string_view) { return identity; };
    client = site.client();
    client.trust = *TrustBundle::from_pem({authority.root.certificate_pem}, TlsWorld::Outside);
    told = "has expired";
  }
  TlsAttempt attempt(loop, pool, client, server);
  REQUIRE(attempt.finish(loop));
  REQUIRE(attempt.a_failure.has_value());
  EXPECT_EQ(attempt.a_failure->code, Code::Unauthenticated);
  CAPTURE(attempt.a_failure->message);
  EXPECT_NE(attempt.a_failure->message.find(told), std::string::npos);
}

TEST_CASE("others may end without close_notify, but not within a record") {
  Loop loop("test");
  HandshakePool pool;
  const Site site(loop, kRsa);
  for (const bool cut : {false, true}) {
    TlsAttempt attempt(loop, pool, site.client(), site.server());
    REQUIRE(attempt.finish(loop));
    REQUIRE(attempt.b != nullptr);
    attempt.b->set_observer(&attempt.at_b);
    attempt.b->resume_reading();
    if (cut) REQUIRE(::send(attempt.a->descriptor(), "\x17\x03\x03", 3, MSG_NOSIGNAL) == 3);
    attempt.a.reset();
    REQUIRE(wait_for(loop, [&] { return attempt.at_b.ended || attempt.at_b.failure; }));
    EXPECT_EQ(attempt.at_b.ended, !cut);
  }
}

TEST_CASE("weak keys and keys of another certificate are refused, and none of it passes for the mesh's own") {
  Loop loop("test");
  const Site site(loop, kRsa), other(loop, kRsa), weak(loop, {"-newkey", "rsa:1024"});
  EXPECT_EQ(TlsIdentity::from_pem(site.certificate, other.key, TlsWorld::Outside).error().code, Code::Precondition);
  EXPECT_EQ(TlsIdentity::from_pem(weak.certificate, weak.key, TlsWorld::Outside).error().code, Code::Unsupported);
  EXPECT_EQ(TlsIdentity::from_pem(site.certificate, site.key).error().code, Code::Unsupported);
}

}  // namespace mesh::net::outside_test
