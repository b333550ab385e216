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

// Issues P-256 certificates with any extensions.
struct OpensslCa {
  explicit OpensslCa(Loop& on_loop) : loop(on_loop) { root = issue("root", "", "/CN=root", "basicConstraints=CA:TRUE"); }
  Bytes issue(const std::string& name, const std::string& issuer, const std::string& subject, const std::string& extensions) {
    const std::string folder = files.dir.path() + "/";
    key = make_key_pem();
    std::vector<std::string> words{"req", "-x509", "-subj", subject, "-key", files.put(name + ".key", key), "-out", folder + name,
                                   "-extensions", "v3", "-config", files.put("config", "[ours]\nO=Ours\n[v3]\n" + extensions)};
    if (!issuer.empty()) words.insert(words.end(), {"-CA", folder + issuer, "-CAkey", folder + issuer + ".key"});
    OpensslProcess openssl(loop, words);
    CAPTURE(openssl.at.received);
    REQUIRE(openssl.finish(loop) == 0);
    return *read_file(folder + name, ByteCount(kCertificatePemBytesMax));
  }
  // Connects to a server with this chain and the latest key. Returns the client's error, or "accepted".
  std::string connect(const Bytes& chain, const std::string& name, TlsWorld world = TlsWorld::Outside) {
    const auto identity = TlsIdentity::from_pem(chain, key, TlsWorld::Outside).value();
    TlsAttempt attempt(loop, pool, {.trust = *TrustBundle::from_pem({root}, world), .server_name = name},
                       {.clients = TlsWorld::Outside, .select = [identity](std::string_view) { return identity; }});
    REQUIRE(attempt.finish(loop));
    return attempt.a_failure ? attempt.a_failure->message : "accepted";
  }
  Loop& loop;
  HandshakePool pool;
  OpensslFiles files;
  Bytes root, key;
};

TEST_CASE("name constraints are enforced") {
  struct Case {
    std::string constraints, names;
    bool allowed;
    std::string subject = "/O=ours/CN=db.example.com";
  };
  const std::string db = "DNS:db.example.com";
  const Case cases[] = {
      {"permitted;DNS:EXAMPLE.com", db, true},
      {"permitted;DNS:.example.com", "DNS:*.example.com", true},
      {"permitted;DNS:ample.com", db, false},
      {"permitted;DNS:example.com", db + ",DNS:example.org", false},
      {"permitted;DNS:example.org", "", false},
      {"permitted;DNS:example.com,excluded;DNS:db.example.com", db, false},
      {"excluded;DNS:db.example.com", "DNS:*.example.com", false},
      {"permitted;IP:10.0.0.0/255.0.0.0", db + ",IP:10.1.2.3", true},
      {"permitted;IP:10.0.0.0/255.0.0.0", db + ",IP:11.1.2.3", false},
      {"permitted;IP:10.0.0.0/255.0.0.0", db + ",DNS:11.1.2.3", false},
      {"permitted;URI:example.com,permitted;email:example.com", db + ",URI:spiffe://example.com/a,email:a@example.com", true},
      {"permitted;URI:example.com", db + ",URI:spiffe://a.example.com/a", false},
      {"permitted;DNS:example.org", "URI:db.example.com", false},
      {"excluded;email:example.com", db + ",email:a@example.com", false},
      {"permitted;dirName:ours", db, true},
      {"permitted;dirName:ours", db, false, "/O=Others"},
  };
  Loop loop("test");
  OpensslCa ca(loop);
  for (const Case& one : cases) {
    const Bytes middle = ca.issue("middle", "root", "/CN=middle", "basicConstraints=CA:TRUE\nnameConstraints=" + one.constraints);
    const Bytes leaf = ca.issue("leaf", "middle", one.subject, one.names.empty() ? "basicConstraints=CA:FALSE" : "subjectAltName=" + one.names);
    const std::string result = ca.connect(leaf + middle, "db.example.com");
    INFO(one.constraints, " ", one.names, ": ", result);
    EXPECT_NE(result.find(one.allowed ? "accepted" : "the name constraints of a CA"), std::string::npos);
  }
}

TEST_CASE("critical name constraints are enforced in a root and in an intermediate") {
  Loop loop("test");
  OpensslCa ca(loop);
  const std::string plain = "basicConstraints=CA:TRUE";
  const std::string constrained = plain + "\nnameConstraints=critical,permitted;DNS:example.com\ninhibitAnyPolicy=critical,0";
  for (const bool in_root : {true, false}) {
    ca.root = ca.issue("root", "", "/CN=root", in_root ? constrained : plain);
    const Bytes middle = ca.issue("middle", "root", "/CN=middle", in_root ? plain : constrained);
    for (const std::string name : {"db.example.com", "db.example.org"}) {
      const Bytes chain = ca.issue("leaf", "middle", "/CN=leaf", "subjectAltName=DNS:" + name) + middle;
      const std::string result = ca.connect(chain, name);
      CAPTURE(result);
      EXPECT_NE(result.find(name.ends_with("com") ? "accepted" : "the name constraints of a CA"), std::string::npos);
      EXPECT_EQ(TrustBundle::from_pem({ca.root}).value()->verify(chain, wall_now()).ok(), name.ends_with("com"));
    }
  }
}

TEST_CASE("a root that cannot be parsed is named when the issuer is not trusted") {
  Loop loop("test");
  OpensslCa ca(loop);
  ca.root += ca.issue("odd", "", "/CN=odd", "basicConstraints=CA:TRUE\n1.2.3.4=critical,DER:05:00");
  const std::string result = ca.connect(ca.issue("leaf", "odd", "/CN=leaf", "subjectAltName=DNS:db"), "db");
  CAPTURE(result);
  EXPECT_NE(result.find("certificate 2 was skipped (1 in total): a certificate has a critical extension"), std::string::npos);
}

TEST_CASE("intermediates may come in any order, and each link is still verified") {
  Loop loop("test");
  OpensslCa ca(loop);
  const Bytes other = ca.issue("other", "root", "/CN=upper", "basicConstraints=CA:TRUE");
  const Bytes upper = ca.issue("upper", "root", "/CN=upper", "basicConstraints=CA:TRUE");
  const Bytes lower = ca.issue("lower", "upper", "/CN=lower", "basicConstraints=CA:TRUE");
  const Bytes leaf = ca.issue("leaf", "lower", "/CN=leaf", "subjectAltName=DNS:db");
  EXPECT_EQ(ca.connect(leaf + upper + lower, "db"), "accepted");
  EXPECT_EQ(ca.connect(leaf + ca.root + upper + lower, "db"), "accepted");
  EXPECT_NE(ca.connect(leaf + other + lower, "db").find("not trusted"), std::string::npos);
}

TEST_CASE("DNS name constraints apply to a client's DNS names, but not to its common name") {
  Loop loop("test");
  OpensslCa ca(loop);
  const Site site(loop, kP384);
  const Bytes middle = ca.issue("middle", "root", "/CN=middle", "basicConstraints=CA:TRUE\nnameConstraints=permitted;DNS:example.com");
  for (const bool allowed : {true, false}) {
    const Bytes leaf = ca.issue("leaf", "middle", "/CN=deploy", allowed ? "basicConstraints=CA:FALSE" : "subjectAltName=DNS:example.org");
    TlsClientOptions client = site.client();
    client.identity = TlsIdentity::from_pem(leaf + middle, ca.key, TlsWorld::Outside).value();
    TlsServerOptions server = site.server();
    server.trust = *TrustBundle::from_pem({ca.root}, TlsWorld::Outside);
    TlsAttempt attempt(loop, ca.pool, client, server);
    REQUIRE(attempt.finish(loop));
    EXPECT_EQ(attempt.b != nullptr, allowed);
  }
}

TEST_CASE("a server that is reached by address must have that address in its certificate") {
  Loop loop("test");
  OpensslCa ca(loop);
  const Bytes leaf = ca.issue("leaf", "root", "/CN=10.0.0.2", "subjectAltName=IP:10.0.0.1,IP:fd00::1");
  for (const char* address : {"10.0.0.1", "fd00:0::1"}) EXPECT_EQ(ca.connect(leaf, address), "accepted");
  for (const char* address : {"10.0.0.2", "fd00::2"}) EXPECT_NE(ca.connect(leaf, address).find("another name"), std::string::npos);
}

TEST_CASE("a mesh peer must not present a signing certificate") {
  Loop loop("test");
  OpensslCa ca(loop);
  for (const std::string use : {"basicConstraints=CA:TRUE", "keyUsage=digitalSignature,keyCertSign", "keyUsage=digitalSignature,cRLSign"}) {
    const Bytes leaf = ca.issue("leaf", "root", "/CN=leaf", use + "\nsubjectAltName=DNS:web");
    EXPECT_NE(ca.connect(leaf, "web", TlsWorld::Mesh).find("a CA certificate, not a leaf"), std::string::npos);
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
