// HostView: what RuleFinder asks of the host. Blocking; one thread uses an object.
#pragma once

#include <sys/types.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/time.h"
#include "net/host/cgroup_tree.h"
#include "net/host/own_address.h"
#include "net/host/run_scopes.h"
#include "net/host/socket_owner.h"

namespace mesh::agent {

// Uncached lookups by name or number. Errors: NotFound; Io.
[[nodiscard]] Result<uid_t> find_user(const std::string& name);
[[nodiscard]] Result<gid_t> find_group(const std::string& name);

inline constexpr std::size_t kHostAddressesMax = 256;

struct AddressListener {
  net::AssignedAddress address;
  std::optional<net::SocketFacts> socket{};  // that would accept there
};

class HostView {
 public:
  virtual ~HostView() = default;
  // By name. Errors: NotFound; Io when the user database gives no answer.
  [[nodiscard]] virtual Result<uid_t> uid_of(const std::string& user) = 0;
  [[nodiscard]] virtual Result<gid_t> gid_of(const std::string& group) = 0;
  // The socket of this host that would accept there. Errors: NotFound; Io.
  [[nodiscard]] virtual Result<net::SocketFacts> listener_at(const net::Address& where) = 0;
  // The first kHostAddressesMax that are not link-local.
  [[nodiscard]] virtual std::vector<net::AssignedAddress> addresses() = 0;
  [[nodiscard]] virtual std::vector<AddressListener> listeners_on(std::uint16_t port, const std::vector<net::AssignedAddress>& addresses) = 0;
  [[nodiscard]] virtual Result<std::vector<net::SocketEntry>> listeners() = 0;  // TCP
  [[nodiscard]] virtual Result<std::vector<net::SocketEntry>> udp_sockets() = 0;
  [[nodiscard]] virtual net::CgroupTree cgroups() = 0;
  [[nodiscard]] virtual std::vector<net::RunScope> run_scopes() = 0;
};

inline constexpr Duration kUserMemory = seconds(30);  // an answer of the user database, which may be a network away

class KernelHostView final : public HostView {
 public:
  // Errors: SocketOwner::open's.
  static Result<std::unique_ptr<KernelHostView>> open();

  [[nodiscard]] Result<uid_t> uid_of(const std::string& user) override;
  [[nodiscard]] Result<gid_t> gid_of(const std::string& group) override;
  [[nodiscard]] Result<net::SocketFacts> listener_at(const net::Address& where) override;
  [[nodiscard]] std::vector<net::AssignedAddress> addresses() override;
  [[nodiscard]] std::vector<AddressListener> listeners_on(std::uint16_t port, const std::vector<net::AssignedAddress>& addresses) override;
  [[nodiscard]] Result<std::vector<net::SocketEntry>> listeners() override { return sockets_.listeners(); }
  [[nodiscard]] Result<std::vector<net::SocketEntry>> udp_sockets() override { return sockets_.udp_sockets(); }
  [[nodiscard]] net::CgroupTree cgroups() override;
  [[nodiscard]] std::vector<net::RunScope> run_scopes() override { return net::read_run_scopes(root_.value_or("")); }

 private:
  struct Remembered {
    Result<id_t> id;
    MonoTime until;
  };
  using Memory = std::map<std::string, Remembered>;
  static Result<id_t> recall(Memory& memory, const std::string& name, Result<id_t> (*ask)(const std::string&));
  explicit KernelHostView(net::SocketOwner sockets) : sockets_(std::move(sockets)), root_(net::CgroupTree::find_root()) {}

  net::SocketOwner sockets_;
  std::optional<std::string> root_;
  Memory users_;   // of the services' rules, so bounded by them
  Memory groups_;  // likewise
};

}  // namespace mesh::agent
