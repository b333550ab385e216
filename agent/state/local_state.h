// What runs on this node by its own account: its row, its service instances and their checks. This is the source of
// truth for the node's rows in the catalog; agent/state/sync.h makes the catalog agree.
//
// A value with structure sharing: a copy is O(1) and may be read by any thread; one thread changes it. No I/O.
// Ids are compared without case. Errors leave the state as it was.
//
// Limits (docs/reference/limits.md): kLocalServicesMax, kLocalChecksMax; above them registrations are refused with Overloaded.
// A service or check over kLocalRowBytesMax is Invalid: its row would fit no write to the catalog.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "agent/capture/protected_exposure.h"
#include "agent/state/found_addresses.h"
#include "base/persistent_map.h"
#include "base/result.h"
#include "model/routing/gateway_entry.h"
#include "model/service/check.h"
#include "model/names.h"
#include "model/service/node.h"
#include "model/service/port_ranges.h"
#include "model/service/service.h"
#include "model/service/sidecar.h"
#include "net/address.h"

namespace mesh::agent {

inline constexpr std::size_t kLocalServicesMax = 8192;
inline constexpr std::size_t kLocalChecksMax = 16384;
inline constexpr std::size_t kLocalRowBytesMax = std::size_t{256} << 10;  // one service or check, encoded

// Who registered it: the configuration (replaced as a whole by a reload) or the API (stays until it is deregistered).
enum class Source : std::uint8_t { File, Api };

// What the agent does with a service's sidecar.
enum class SidecarUse : std::uint8_t {
  Stored,      // shown by the agent API only
  Served,      // listening and in the catalog, because the host has sidecars enabled
  DirectPort,  // likewise, because the definition has direct_port
};

struct SidecarSettings {
  bool enabled = false;
  std::string mesh_address{};  // where the mesh port is bound
};

inline constexpr std::size_t kClaimListMax = 256;  // of each list below
inline constexpr const char* kProcessClaimKey = "process";

// What was decided when a service made its claims (agent/claims).
#define MESH_CLAIM_RECORD_FIELDS(F)                                                                        \
  F(1, MapOf<WallTime>, since, "Since", "when it first declared each listener and its process rule")       \
  F(2, ListOf<std::string>, approved, "Approved", "holders that its writer could write, folded; or *")     \
  F(3, ListOf<std::uint32_t>, except_users, "ExceptUsers", "UIDs that its process rule leaves to others")  \
  F(4, bool, remote_only, "RemoteOnly", "its host name must not lead to this host, where its port is held") \
  F(5, bool, restricted_checks, "RestrictedChecks", "a check's writer could not write all services") \
  F(6, ListOf<std::string>, approved_listeners, "ApprovedListeners", "see agent/claims/listener_approvals.h")
struct ClaimRecord {
  MESH_MESSAGE(ClaimRecord, MESH_CLAIM_RECORD_FIELDS)
};

// A file's settings in a service that was registered through the API.
struct AppliedSettings {
  model::ServiceDefinition given;
  // The registration without them, as it is stored.
  model::ServiceInstance registered;
  std::optional<bool> preserve_client_ip;
};

struct LocalService {
  model::ServiceInstance instance;
  Source source = Source::Api;
  WallTime registered_at{};
  std::uint64_t revision = 0;  // of the state that its registration made; 0: it has been there from the start
  bool container = false;      // reported by meshd-netns
  bool in_namespace = false;   // a container that does not use the host's network, or a Nomad allocation with a sidecar
  // The local_service_address and local_service_port of its sidecar_service; either may be empty.
  std::optional<model::ServiceAddress> sidecar_target{};
  std::string ignored_fields{};  // unknown fields of its registration
  // Never one of services(), so it has no certificate and the proxy does not route to it.
  std::shared_ptr<const model::ServiceInstance> sidecar{};
  std::shared_ptr<const model::GatewayBackend> link{};  // set for an external instance at its gateway
  bool library_mode = false;
  SidecarUse sidecar_use = SidecarUse::Stored;
  std::shared_ptr<const model::DirectListener> direct{};  // set unless the sidecar is only stored
  // Nomad deregisters the sidecar and then the service before shutdown_delay begins. Both leave the catalog and
  // the agent API, but the allocation keeps its listeners and identity.
  bool sidecar_draining = false;
  bool draining = false;
  ClaimRecord claims{};
  std::optional<bool> preserve_client_ip{};  // as in its definition
  std::string socket_path{};  // at which this agent connects to the main port, unless it is empty
  model::PortRanges ranges{};  // from port_ranges and all_listeners
  model::PortRanges declared_ranges{};  // from port_ranges alone
  std::shared_ptr<const AppliedSettings> settings{};  // null: it has none
  std::shared_ptr<const PortExposure> unprotected{};  // set while a protection replaces the file's exposure

  // Whether a file of this host defines it, or has settings that identify its ports. Only then can it be protected.
  [[nodiscard]] bool has_file_ports() const;
  [[nodiscard]] PortExposure declared_exposure() const;  // `instance` has the one in effect
  // Without a file's settings, its checks and its sidecar.
  [[nodiscard]] model::ServiceDefinition registration() const;
  [[nodiscard]] bool has_process_rule() const { return instance.process != model::ProcessMatch{}; }
  [[nodiscard]] bool has_file_rule() const;  // whether a file decides its process rule
  [[nodiscard]] bool has_file_direct_port() const { return settings && settings->given.direct_port != 0; }
  // `key` is a bind, a gateway's address, direct_key() or kProcessClaimKey.
  [[nodiscard]] WallTime held_since(const std::string& key) const;
  [[nodiscard]] std::string direct_key() const;  // REQUIRES a direct port
  [[nodiscard]] bool is_nomad_job() const { return source == Source::Api && instance.id.starts_with("_nomad-task-"); }
  [[nodiscard]] bool lists_sidecar() const { return direct && !sidecar_draining; }
  // Whether the agent looks for its FoundAddresses.
  [[nodiscard]] bool tracks_addresses() const {
    return !in_namespace && (instance.exposure != model::Exposure::Open || !instance.tagged_addresses.empty());
  }
  // Whether it was registered as a Nomad allocation's service with a sidecar. It never listens on the host.
  [[nodiscard]] bool in_allocation() const { return in_namespace && !container; }
  // The instance with the address and main port at which this agent connects to the application.
  [[nodiscard]] model::ServiceInstance dialled() const;
  // The sidecar as the catalog lists it. REQUIRES a sidecar.
  [[nodiscard]] model::ServiceInstance sidecar_row() const;
};

struct LocalCheck {
  model::CheckDefinition definition;
  model::Check row;  // indexes 0
  Source source = Source::Api;
  std::optional<WallTime> reported_at{};  // of a TTL check, by this host's clock
  bool has_passed = false;  // it has been passing or warning in this process, if only by a restored status
};

// Of the check by which an instance or, with an empty id, the node is out of service; as Consul's clients look for it.
[[nodiscard]] std::string maintenance_check_id(std::string_view service_id);
// The check that is critical while an allocation's service cannot be reached in its namespace.
[[nodiscard]] std::string allocation_check_id(std::string_view service_id);
// The address at which this process connects to the loopback of an allocation's service. It cannot be derived
// from the ID, or any service or check could be pointed at another allocation's ports.
[[nodiscard]] net::IpAddress allocation_alias(std::string_view service_id);

struct AddServiceOptions {
  Source source = Source::Api;
  bool replace_existing_checks = false;  // checks of the instance that the definition does not name are removed
  WallTime now{};                        // by the servers' clock
  bool restored = false;                 // it is of an earlier run, as `now` is
  std::string ignored_fields{};
  std::optional<model::ServiceAddress> sidecar_target{};  // of a restored service
  bool container = false;
  bool in_namespace = false;
};

// The resolved host names in service addresses, each with its IP address on this host. Empty: it is another machine.
using HostNames = PersistentMap<std::string, std::string, model::NameLess>;

class LocalState {
 public:
  using Services = PersistentMap<std::string, LocalService, model::NameLess>;
  using Checks = PersistentMap<std::string, LocalCheck, model::NameLess>;

  explicit LocalState(model::Node node) : node_(std::move(node)) {}

  [[nodiscard]] const model::Node& node() const { return node_; }
  [[nodiscard]] const Services& services() const { return services_; }
  [[nodiscard]] const Checks& checks() const { return checks_; }
  // Grows with every change.
  [[nodiscard]] std::uint64_t revision() const { return revision_; }
  // The revision of the last change other than a check's status or output. A check's first success counts, because it
  // sets has_passed. Use this as the key of whatever is derived from all services or checks.
  [[nodiscard]] std::uint64_t definition_revision() const { return revision_ == result_revision_ ? before_results_ : revision_; }

  // Before any service is added.
  void configure_sidecars(SidecarSettings settings) { sidecars_ = std::move(settings); }
  [[nodiscard]] bool sidecars_enabled() const { return sidecars_.enabled; }
  // Whether registering the definition would open a direct port.
  [[nodiscard]] bool serves_sidecar(const model::ServiceDefinition& definition) const;

  void set_node_meta(MapOf<std::string> meta);
  void set_host_names(HostNames names);
  void set_found_addresses(AddressesByInstance found);
  // They tighten the exposure of present and future services. Never null; a change replaces the pointer.
  void set_protections(ProtectionsPtr protections);
  [[nodiscard]] const ProtectionsPtr& protections() const { return protections_; }
  // The addresses that the files give to services with a protection. It applies only at the local ones.
  [[nodiscard]] std::set<std::string> protected_addresses() const;
  void set_local_addresses(LocalAddressesPtr addresses);  // never null; a change replaces the pointer
  [[nodiscard]] const LocalAddressesPtr& local_addresses() const { return local_addresses_; }
  [[nodiscard]] bool has_resolved(const std::string& name) const { return host_names_.contains(name); }
  // Of the services that track addresses, once the agent has looked. Never null; a change replaces the pointer.
  [[nodiscard]] const std::shared_ptr<const AddressesByInstance>& found_addresses() const { return found_addresses_; }
  // The IP address of this host that a host name stands for, else empty. Until the name is resolved, as after a
  // restart, the instance's catalog `row` supplies the last result.
  [[nodiscard]] std::string host_address(const std::string& name, const model::ServiceInstance* row = nullptr) const;

  // Sets the host settings of registrations from the API, also of the present ones: those of `settings` by name, or
  // else those of the file's service with the same ID and name. Fails if a registration conflicts with them.
  Status configure_settings(const std::vector<model::ServiceDefinition>& settings, const std::vector<model::ServiceDefinition>& services, WallTime now);
  // One for each entry of service_settings. It holds the entry's ports, listeners and process rule (agent/claims),
  // and gives its processes their identity while no instance is registered.
  [[nodiscard]] std::span<const LocalService> reservations() const;
  [[nodiscard]] std::vector<const LocalService*> claim_holders() const;  // the services and the reservations

  // Registers or replaces; a check that is registered again keeps its output, and its status unless the definition
  // gives another one than before. Invalid with all faults; Overloaded at a limit.
  Status add_service(const model::ServiceDefinition& definition, const AddServiceOptions& options);
  // Does nothing for an unknown ID.
  void set_claims(std::string_view id, ClaimRecord claims);
  // With its checks. NotFound.
  Status remove_service(std::string_view id);
  // Marks the service and its sidecar as draining, and removes their checks. NotFound, also if it is draining.
  Status drain_service(std::string_view id);
  // Without checks. Conflict: a service has the ID of a sidecar that would be served. REQUIRES such a service.
  Status set_sidecar(std::string_view service_id, model::ServiceInstance sidecar, SidecarUse use);
  // A service or a served sidecar, unless it is draining: whatever has a catalog row and can have checks. Null if there is none.
  [[nodiscard]] const model::ServiceInstance* find_instance(std::string_view id) const;
  [[nodiscard]] bool has_sidecar_port_conflict() const;
  // The service whose sidecar has this ID. Null if there is none, or if a service has the ID itself.
  [[nodiscard]] const LocalService* sidecar_parent(std::string_view id) const;
  // A copy with these services added or replaced, for the proxy (agent/proxy_config/gateway_view.h).
  [[nodiscard]] LocalState with_services(const std::vector<LocalService>& services, std::uint64_t revision) const;

  // Those that `row`, the catalog's of this node, has as withdrawn after they were registered. Their ids.
  std::vector<std::string> remove_withdrawn(const model::Node& row);
  // NotFound if its service_id names no instance of this node; else as add_service.
  Status add_check(const model::CheckDefinition& definition, Source source);
  Status remove_check(std::string_view check_id);

  // Takes an instance out of service or, with an empty id, all of this node: by a check that is critical until
  // end_maintenance(), whatever is registered meanwhile. NotFound, both.
  Status begin_maintenance(std::string_view service_id, std::string_view reason);
  Status end_maintenance(std::string_view service_id);

  // The result of a check. Output is cut to kCheckOutputMax. True if status or output changed. NotFound.
  Result<bool> report_check(std::string_view check_id, model::CheckStatus status, std::string_view output);
  // Of a TTL check: its time begins anew. No change of the revision.
  void note_report(std::string_view check_id, WallTime at);

 private:
  struct Settings;

  [[nodiscard]] std::optional<model::ServiceDefinition> settings_for(const model::ServiceDefinition& registration, const AddServiceOptions& options) const;
  Status reapply_settings(const LocalService& service, WallTime now);
  void protect(LocalService& service) const;
  void protect_all();
  void protect_reservations();
  [[nodiscard]] std::string file_address(const LocalService& service) const;
  Status put_definition(const model::ServiceDefinition& definition, const AddServiceOptions& options);
  Status put_check(model::CheckDefinition definition, Source source);
  Status put_service(model::ServiceInstance instance, const std::vector<model::CheckDefinition>& checks,
                     const AddServiceOptions& options);
  Status put_sidecar(const model::ServiceDefinition& definition, const AddServiceOptions& options, const LocalState& before);
  static Status check_connect_registration(const model::ServiceDefinition& definition);
  static Status check_row_size(const model::ServiceInstance& instance);
  void remove_checks_of(std::string_view service_id, std::span<const model::CheckDefinition> except);
  void date_claims(const std::string& id, const LocalService* old, const AddServiceOptions& options);
  void name_checks_of(const model::ServiceInstance& instance);

  model::Node node_;
  SidecarSettings sidecars_;
  std::shared_ptr<const Settings> settings_;
  Services services_;
  Checks checks_;
  WallTime latest_claim_{};
  HostNames host_names_;
  std::shared_ptr<const AddressesByInstance> found_addresses_ = std::make_shared<const AddressesByInstance>();
  ProtectionsPtr protections_ = std::make_shared<const Protections>();
  LocalAddressesPtr local_addresses_ = std::make_shared<const LocalAddresses>();
  std::uint64_t revision_ = 0;
  std::uint64_t result_revision_ = 0;  // of the last change that definition_revision() skips
  std::uint64_t before_results_ = 0;   // definition_revision() at that change
};

}  // namespace mesh::agent
