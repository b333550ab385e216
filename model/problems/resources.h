// What an agent has measured of the resources of its host and instances. The agent compares each resource
// with its own past, so a calm host's report never changes. Plain values; any thread.
#pragma once

#include "base/persistent_map.h"
#include "base/schema/message.h"

namespace mesh::model {

// Reports carry these numbers, so only append. Each comment gives the unit of a shift.
#define MESH_RESOURCE_VALUES(E)                                                             \
  E(0, Cpu, "cpu")                   /* share of the time in which a task waited for it */  \
  E(1, CpuQuota, "cpu-quota")        /* share of the periods that were throttled */         \
  E(2, Memory, "memory")             /* share of the time in which a task waited for it */  \
  E(3, MemoryLimit, "memory-limit")  /* times per second that the limit was reached */      \
  E(4, OutOfMemory, "out-of-memory") /* processes killed during the shift */                \
  E(5, Io, "io")                     /* share of the time in which a task waited for it */  \
  E(6, DiskSpace, "disk-space")      /* share of a file system's blocks or inodes in use */ \
  E(7, Tasks, "tasks")               /* forks that the limit refused during the shift */    \
  E(8, ListenQueue, "listen-queue")  /* connections that wait to be accepted */             \
  E(9, Frozen, "frozen")             /* 1 while its cgroup is frozen */                     \
  E(10, Conntrack, "conntrack")      /* share of the connection tracking table in use */
MESH_ENUM(Resource, std::uint8_t, MESH_RESOURCE_VALUES)

[[nodiscard]] constexpr std::uint32_t resource_bit(Resource resource) {
  return std::uint32_t{1} << static_cast<int>(resource);
}

inline constexpr std::size_t kResourceReportsMax = 512;  // of one host; those with shifts come first
inline constexpr std::size_t kResourceShiftsMax = 64;    // of one host
// Of one host. Released servers reject a host's report that exceeds 64 KiB.
inline constexpr std::size_t kResourceReportBytesMax = 32 * 1024;
inline constexpr Duration kResourceShiftKept = minutes(10);  // after it has ended

// A period in which a resource was much scarcer than before. It is no fault in itself.
#define MESH_RESOURCE_SHIFT_FIELDS(F)                                                             \
  F(1, std::uint32_t, resource, "Resource", "a Resource; readers skip one that they do not know") \
  F(2, double, before, "Before", "")                                                              \
  F(3, double, now, "Now", "or the last level of a shift that has ended")                         \
  F(4, Duration, age, "Age", "since it began")                                                    \
  F(5, Duration, ended, "Ended", "since it ended; zero while it lasts")                           \
  F(6, std::string, where, "Where", "the mount point, or the parent cgroup that has the limit")
struct ResourceShift {
  MESH_MESSAGE(ResourceShift, MESH_RESOURCE_SHIFT_FIELDS)
};

#define MESH_RESOURCE_REPORT_FIELDS(F)                                                   \
  F(1, std::string, instance, "Instance", "its ID; empty for the host")                  \
  F(2, std::uint32_t, measured, "Measured", "resource_bit() of each that can be judged") \
  F(3, ListOf<ResourceShift>, shifts, "Shifts", "")
struct ResourceReport {
  MESH_MESSAGE(ResourceReport, MESH_RESOURCE_REPORT_FIELDS)
};

#define MESH_HOST_RESOURCES_FIELDS(F)                                        \
  F(1, WallTime, received, "Received", "the time from which the ages count") \
  F(2, ListOf<ResourceReport>, reports, "Reports", "a place that is missing was not measured")
struct HostResources {
  MESH_MESSAGE(HostResources, MESH_HOST_RESOURCES_FIELDS)
};
using ResourcesByNode = PersistentMap<std::string, HostResources>;  // by name

}  // namespace mesh::model
