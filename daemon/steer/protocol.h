// What the agent and meshd-steer say to each other (docs/internals/formats/steer.md). Pure: bytes in, values out; any thread.
#pragma once

#include <cstdint>
#include <optional>

#include "base/bytes.h"
#include "base/schema/message.h"
#include "base/result.h"

namespace mesh::steer {

inline constexpr std::uint8_t kVersion = 1;
inline constexpr std::uint32_t kListenersMax = 64;
inline constexpr std::size_t kDescriptorsMax = kListenersMax + 2;
inline constexpr std::size_t kHandOverBytesMax = 256;
inline constexpr std::size_t kAnswerBytesMax = 4096;
inline constexpr std::size_t kEgressReportBytesMax = 32 * 1024;
inline constexpr std::size_t kFrameHeadBytes = 4;

#define MESH_STEER_MODE_VALUES(V) \
  V(0, None, "none")              \
  V(1, SkLookup, "sk_lookup")     \
  V(2, Nftables, "nftables")
MESH_ENUM(Mode, std::uint8_t, MESH_STEER_MODE_VALUES)

#define MESH_STEER_FAULT_VALUES(V)           \
  V(0, None, "ok")                           \
  V(1, BadRequest, "bad request")            \
  V(2, BadSocket, "bad socket")              \
  V(3, NoPermission, "no permission")        \
  V(4, KernelTooOld, "kernel too old")       \
  V(5, NoBpffs, "no bpf file system")        \
  V(6, OtherNamespace, "other namespace")    \
  V(7, Failed, "failed")
MESH_ENUM(Fault, std::uint8_t, MESH_STEER_FAULT_VALUES)

#define MESH_STEER_HAND_OVER_FIELDS(F)                                              \
  F(1, std::uint32_t, listeners, "Listeners", "mesh listeners that come with this") \
  F(2, bool, dns_udp, "DnsUdp", "a UDP socket for DNS comes after them")            \
  F(3, bool, dns_tcp, "DnsTcp", "a listening socket for DNS comes last")            \
  F(4, bool, egress, "Egress", "reports of egress policies are understood")        \
  F(5, std::uint16_t, ipv6_port, "Ipv6Port", "on ::1, for capture by nftables; 0: none") \
  F(10, bool, client_addresses, "ClientAddresses", "a service has preserve_client_ip") \
  F(11, bool, senders, "Senders", "the agent requests the SenderDescriptors") \
  F(12, std::string, node_address, "NodeAddress", "with client_addresses: where UDP applications receive") \
  F(13, bool, client_routes, "ClientRoutes", "people may call, which needs only the routes of client_addresses")
struct HandOver {
  MESH_MESSAGE(HandOver, MESH_STEER_HAND_OVER_FIELDS)

  [[nodiscard]] std::size_t descriptors() const { return listeners + std::size_t{dns_udp} + std::size_t{dns_tcp}; }
};

#define MESH_STEER_ANSWER_FIELDS(F)                                                         \
  F(1, Mode, mode, "Mode", "how mesh addresses are steered now")                            \
  F(2, Fault, fault, "Fault", "what kept it from the hand-over, or from mode sk_lookup")    \
  F(3, std::string, message, "Message", "what is in force or what went wrong")              \
  F(4, std::string, hint, "Hint", "what to try; empty if nothing")                          \
  F(5, std::uint32_t, listeners, "Listeners", "mesh listeners that are steered to")         \
  F(6, bool, dns_udp, "DnsUdp", "DNS over UDP is steered")                                  \
  F(7, bool, dns_tcp, "DnsTcp", "DNS over TCP is steered")                                  \
  F(8, bool, dns_answers, "DnsAnswers", "the socket for answers over UDP comes with this")  \
  F(9, std::string, version, "Version", "of the helper")                                    \
  F(10, bool, client_table, "ClientTable", "the table of client addresses comes last")      \
  F(11, std::string, client_failure, "ClientFailure", "why it does not, if it was requested") \
  F(12, bool, senders, "Senders", "the SenderDescriptors come before that table")           \
  F(13, std::string, senders_failure, "SendersFailure", "why they do not, if they were requested")
struct Answer {
  MESH_MESSAGE(Answer, MESH_STEER_ANSWER_FIELDS)
};

// What the agent needs of senders.bpf.c, in the order of the descriptors.
enum SenderDescriptor : std::uint8_t { kCallerTable, kCgroupTable, kUdpQueue, kUdpSink, kUdpReplies, kSenderDescriptors };

// Datagrams for mesh addresses that never reached the agent.
#define MESH_UDP_DROPS_FIELDS(F)                                             \
  F(1, std::uint64_t, refused, "Refused", "the host could not carry them")   \
  F(2, std::uint64_t, lost, "Lost", "the queue was full")                    \
  F(3, std::uint64_t, foreign, "Foreign", "they were sent in another network namespace") \
  F(4, std::uint64_t, misdirected, "Misdirected", "their socket selected a network interface; includes TCP")
struct UdpDrops {
  MESH_MESSAGE(UdpDrops, MESH_UDP_DROPS_FIELDS)
};

// What becomes of a program's connections that leave the mesh.
#define MESH_EGRESS_VALUES(V) V(0, Open, "open") V(1, Count, "count") V(2, Mesh, "mesh")
MESH_ENUM(Egress, std::uint8_t, MESH_EGRESS_VALUES)

#define MESH_EGRESS_STATE_FIELDS(F)                                                               \
  F(1, std::string, target, "Target", "whose connections: a unit, control group or user")         \
  F(2, Egress, egress, "Egress", "count or mesh")                                                 \
  F(3, std::uint64_t, connections, "Connections", "that were counted or refused")
struct EgressState {
  MESH_MESSAGE(EgressState, MESH_EGRESS_STATE_FIELDS)
};

#define MESH_DEPARTURE_FIELDS(F)                                                                  \
  F(1, std::string, target, "Target", "whose")                                                    \
  F(2, Egress, egress, "Egress", "count or mesh")                                                 \
  F(3, std::string, address, "Address", "and port that were dialled")                             \
  F(4, std::string, protocol, "Protocol", "tcp, udp or a number")                                 \
  F(5, std::uint64_t, connections, "Connections", "")
struct Departure {
  MESH_MESSAGE(Departure, MESH_DEPARTURE_FIELDS)
};

#define MESH_GUARD_REPORT_FIELDS(F)                                                               \
  F(1, bool, reported, "Reported", "false if the helper predates this message")                   \
  F(2, ListOf<std::uint32_t>, denied, "Denied", "ports with exposure: mesh")                      \
  F(3, ListOf<std::uint32_t>, counted, "Counted", "ports with exposure: count")                   \
  F(4, std::string, failure, "Failure", "why they are not guarded, now or at the next boot")
struct GuardReport {
  MESH_MESSAGE(GuardReport, MESH_GUARD_REPORT_FIELDS)
};

// All policies, and where connections went since the report before: at most kDeparturesToldMax of them.
#define MESH_EGRESS_REPORT_FIELDS(F)                                                              \
  F(1, ListOf<EgressState>, states, "States", "")                                                 \
  F(2, ListOf<Departure>, fresh, "Fresh", "")                                                     \
  F(3, std::string, trouble, "Trouble", "why policies are not in force as they should be")   \
  F(4, GuardReport, guard, "Guard", "state of the exposure guard")                                \
  F(5, bool, no_rules, "NoRules", "there is no capture or egress rule, so no addresses are needed") \
  F(20, bool, no_captures, "NoCaptures", "nothing is captured; false if the helper predates this field") \
  F(30, UdpDrops, udp_drops, "UdpDrops", "since the helper started")                              \
  F(31, bool, udp_drops_recent, "UdpDropsRecent", "they rose within kUdpDropsRecent")
struct EgressReport {
  MESH_MESSAGE(EgressReport, MESH_EGRESS_REPORT_FIELDS)
};
inline constexpr std::size_t kDeparturesToldMax = 16;

[[nodiscard]] Bytes frame_of(const HandOver& message);
// Texts are cut so that the frame keeps its limit.
[[nodiscard]] Bytes frame_of(Answer message);
[[nodiscard]] Bytes frame_of(EgressReport message);

// The request for counts, and its response. The message (agent/capture/direct_counts.h) is in an attached memory file.
[[nodiscard]] Bytes counts_frame();
inline constexpr std::size_t kCountsRequestBytesMax = 256 * 1024;

// Takes the first frame off `input` once it is whole; nothing while bytes are missing. An error (other version, other
// kind, too long, not readable, more listeners than allowed) is final: the connection ends.
[[nodiscard]] Result<std::optional<HandOver>> take_hand_over(Bytes& input);
[[nodiscard]] Result<std::optional<Answer>> take_answer(Bytes& input);
// A report may come at any time, before an answer, too: then the first frame is one.
[[nodiscard]] bool is_egress_report(const Bytes& input);
[[nodiscard]] Result<std::optional<EgressReport>> take_egress_report(Bytes& input);

}  // namespace mesh::steer
