#include "cli/forward/own_user.h"

#include <unistd.h>

#include "base/os/file.h"
#include "base/text/integer.h"
#include "net/socket/tcp_limits.h"

namespace mesh::cli {
namespace {

constexpr ByteCount kUidFileBytesMax{16384};
constexpr uid_t kDefaultOverflowUid = 65534;

// In a user namespace, the kernel reports every unmapped user as the overflow UID (user_namespaces(7)).
bool stands_for_other_users(uid_t user) {
  const auto overflow = read_file("/proc/sys/kernel/overflowuid", kUidFileBytesMax);
  const auto configured =
      overflow.ok() ? parse_integer<uid_t>(overflow->substr(0, overflow->find('\n'))) : std::nullopt;
  if (user != configured.value_or(kDefaultOverflowUid)) return false;
  const auto map = read_file("/proc/self/uid_map", kUidFileBytesMax);
  return !map.ok() || !map->ends_with(" 4294967295\n");  // the size of a range with every user
}

}  // namespace

Result<OwnUser> OwnUser::open(const net::Address& listener) {
  const auto unprotected = [](std::string_view why) {
    return error(Code::Unsupported, "cannot keep other users of this host away from the port: {}", why);
  };
  if (stands_for_other_users(geteuid()))
    return unprotected(
        fmt::format("they all have your UID, {}, in this user namespace; run meshctl outside it", geteuid()));
  auto sockets = net::SocketOwner::open();
  const auto own = sockets.ok() ? sockets->listener_at(listener) : sockets.error();
  if (own.ok() && own->uid == geteuid()) return OwnUser(std::move(*sockets));
  return unprotected(
      fmt::format("the kernel does not report the owners of sockets ({}); it needs CONFIG_INET_DIAG",
                  own.ok() ? "wrong owner" : own.error().message));
}

Status OwnUser::admit(const net::ByteStream& accepted) {
  const auto client = sockets_.client_of({accepted.remote().address(), accepted.local().address()});
  if (!client.ok() && client.error().code != Code::NotFound)
    return error(Code::Unauthenticated, "rejected a connection whose user is unknown: {}",
                 client.error().message);
  // After a reset, the same ports may already belong to another connection.
  if (!client.ok() || !client->uid || net::is_broken(accepted.descriptor()))
    return error(Code::Unauthenticated,
                 "rejected a connection that was closed before its user could be verified");
  if (*client->uid == geteuid()) return {};
  return error(Code::Denied, "rejected a connection from UID {}; only UID {} may use this port", *client->uid,
               geteuid());
}

}  // namespace mesh::cli
