#include "base/text/message_decoder.h"

#include <cerrno>

#include "tests/test.h"

namespace mesh::message_decoder_test {

TEST_CASE("the errors of released versions decode to their causes") {
  const auto decoded = [](Code code, std::string_view text) {
    return cause_name(received_cause(std::nullopt, code, text));
  };
  EXPECT_EQ(decoded(Code::Denied, "node a was removed from the cluster"), "node-removed");
  EXPECT_EQ(decoded(Code::Denied,
                    "node a was removed from the cluster while this server was away; the cluster goes on "
                    "without it: 'meshctl leave --force' there, then join again"),
            "server-left-behind");
  EXPECT_EQ(decoded(Code::Denied, "ACL not found"), "unknown-token");
  EXPECT_EQ(decoded(Code::Denied, "Permission denied: ACL not found"), "token-gone");
  EXPECT_EQ(decoded(Code::Denied, "Permission denied: the token lacks permission 'key:read'"),
            "missing-permission");
  EXPECT_EQ(decoded(Code::Denied, "Permission denied: this token was not created by a login"),
            "not-login-token");
  EXPECT_EQ(decoded(Code::Invalid, "a bad request: kind"), "undecodable-request");
  EXPECT_EQ(decoded(Code::Invalid, "operation 0 has a key that is too long"), "undecodable-request");
  EXPECT_EQ(decoded(Code::Unsupported, "a command of level 5; this release applies up to 4"),
            "undecodable-request");
  EXPECT_EQ(decoded(Code::Invalid, "TTL: \"x\" is not a duration such as 30s"), "invalid-duration");
  EXPECT_EQ(decoded(Code::Internal, "this would disconnect live hosts: a"), "gossip-key-pending");
  EXPECT_EQ(decoded(Code::Internal, "cannot connect to peer west: its issuer is not trusted"),
            "peer-unreachable");
  EXPECT_EQ(decoded(Code::Invalid, "node a was removed from the cluster"), "none");
  EXPECT_EQ(decoded(Code::Denied, "key ACL not found"), "none");
  EXPECT_EQ(decoded(Code::Denied, ""), "none");
}

TEST_CASE("a named cause overrides the message") {
  EXPECT(received_cause("node-removed", Code::Denied, "ACL not found") == ErrorCause::NodeRemoved);
  for (const char* name : {"none", "of-a-newer-release", ""})
    EXPECT(received_cause(name, Code::Denied, "ACL not found") == ErrorCause::None);
}

TEST_CASE("stored text reports a shortage") {
  for (const int number : {EMFILE, ENFILE, ENOMEM, ENOBUFS})
    EXPECT(message_reports(io_error("socket", number).message, ErrorCause::ResourceShortage));
  EXPECT_FALSE(message_reports(io_error("socket", EACCES).message, ErrorCause::ResourceShortage));
  EXPECT(message_reports(io_error("while starting 'sh'", EAGAIN).message, ErrorCause::TaskLimit));
}

TEST_CASE("context and rewording retain the cause and errno") {
  const Error failure = io_error("open", EMFILE)
                            .because(ErrorCause::DescriptorLimit)
                            .context("while reading")
                            .reworded("{}", 1);
  EXPECT_EQ(failure.message, "1");
  EXPECT_EQ(failure.code, Code::Io);
  EXPECT_EQ(failure.errno_value, EMFILE);
  EXPECT(failure.cause == ErrorCause::DescriptorLimit);
}

}  // namespace mesh::message_decoder_test
