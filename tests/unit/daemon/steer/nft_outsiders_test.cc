#include <linux/netlink.h>

#include <cerrno>
#include <cstring>

#include "base/os/file.h"
#include "daemon/steer/nft/nft_exposure.h"
#include "tests/test.h"

namespace mesh::steer::nft_outsiders_test {

// A netlink message whose body is one error number.
std::string message(std::uint16_t type, int failure, std::uint16_t flags = 0) {
  std::string bytes(sizeof(nlmsghdr) + sizeof failure, '\0');
  nlmsghdr head{};
  head.nlmsg_len = static_cast<std::uint32_t>(bytes.size());
  head.nlmsg_type = type;
  head.nlmsg_flags = flags;
  const int negated = -failure;
  std::memcpy(bytes.data(), &head, sizeof head);
  std::memcpy(&bytes[sizeof head], &negated, sizeof negated);
  return bytes;
}

std::string outcome(std::string_view part) {
  std::vector<Outsider> found;
  const Result<bool> complete = read_outsider_dump(part, false, found);
  return !complete.ok() ? "failed" : *complete ? "complete" : "more";
}

TEST_CASE("only a missing set counts as an empty one") {
  EXPECT_EQ(outcome(message(NLMSG_DONE, 0)), "complete");
  EXPECT_EQ(outcome(message(NLMSG_ERROR, ENOENT)), "complete");
  EXPECT_EQ(outcome(message(NLMSG_MIN_TYPE, 0)), "more");
  EXPECT_EQ(outcome(message(NLMSG_MIN_TYPE, 0) + message(NLMSG_DONE, ENOMEM)), "failed");
  EXPECT_EQ(outcome(message(NLMSG_ERROR, EPERM)), "failed");
  EXPECT_EQ(outcome(message(NLMSG_DONE, -1)), "failed");
  EXPECT_EQ(outcome(message(NLMSG_DONE, 0, NLM_F_DUMP_INTR)), "failed");
  EXPECT_EQ(outcome(message(NLMSG_DONE, 0).substr(0, 18)), "failed");
  EXPECT_EQ(outcome(""), "failed");
}

TEST_CASE("only a missing map counts as an empty one") {
  const TempDir dir = TempDir::make().value();
  const ExposureGuard guard(dir.path());
  EXPECT(guard.bpf_outsiders().value().empty());
  REQUIRE(make_dirs(dir.file("v1/outsiders")).ok());
  EXPECT_FALSE(guard.bpf_outsiders().ok());
}

TEST_CASE("each set is full at its own size") {
  const Outsider tcp{.port = 80, .from = net::IpAddress::loopback()};
  const Outsider udp{.port = 80, .from = net::IpAddress::loopback(), .udp = true};
  const Outsider tcp6{.port = 80, .from = net::IpAddress::parse("fd00::1").value()};
  std::vector<Outsider> all;
  for (const Outsider& one : {tcp, udp, tcp6}) all.insert(all.end(), kNftOutsidersMax - 1, one);
  EXPECT_FALSE(has_full_set(all));
  all.push_back(udp);
  EXPECT(has_full_set(all));
}

}  // namespace mesh::steer::nft_outsiders_test
