// A silence marks one problem as known for a limited time. The problem stays listed, but raises no alert.
// Plain values and pure functions; any thread.
#pragma once

#include "base/result.h"
#include "base/time.h"
#include "model/problems/severity.h"

namespace mesh::model {

class Rights;
struct Problem;

inline constexpr Duration kSilenceLifeMin = seconds(1);
inline constexpr Duration kSilenceLifeMax = hours(7 * 24);
inline constexpr std::size_t kSilencesMax = 256;
inline constexpr std::size_t kSilenceWhyBytesMax = 256;
inline constexpr std::size_t kSilenceBytesMax = std::size_t{64} << 10;  // encoded

// Fields 2 to 10 and 15 describe the problem as it was when it was silenced.
#define MESH_PROBLEM_SILENCE_FIELDS(F)                                                  \
  F(1, std::string, id, "ID", "UUID")                                                   \
  F(2, std::string, problem, "Problem", "its ID")                                       \
  F(3, std::string, title, "Title", "")                                                 \
  F(4, std::string, kind, "Kind", "")                                                   \
  F(5, std::string, rule, "Rule", "")                                                   \
  F(6, ProblemSeverity, severity, "Severity", "")                                       \
  F(7, std::string, service, "Service", "")                                             \
  F(8, std::string, node, "Node", "")                                                   \
  F(9, ListOf<std::string>, services, "Services", "the affected services")              \
  F(10, ListOf<std::string>, nodes, "Nodes", "the affected hosts, if Service is empty") \
  F(11, std::string, why, "Why", "")                                                    \
  F(12, std::string, by, "By", "")                                                      \
  F(13, WallTime, created_at, "CreatedAt", "")                                          \
  F(14, WallTime, until, "Until", "")                                                   \
  F(15, double, errors, "Errors", "the highest share of errors among the callers")
struct ProblemSilence {
  MESH_MESSAGE(ProblemSilence, MESH_PROBLEM_SILENCE_FIELDS)
};

// Replaces an earlier silence of the same problem. Overloaded: kSilencesMax are in effect.
#define MESH_SILENCE_PUT_FIELDS(F)                                                     \
  F(1, ProblemSilence, silence, "Silence", "the servers set its ID, author and times") \
  F(2, Duration, life, "Life", "")
struct SilencePutCommand {
  MESH_MESSAGE(SilencePutCommand, MESH_SILENCE_PUT_FIELDS)
};

#define MESH_SILENCE_DELETE_FIELDS(F) F(1, std::string, id, "ID", "")
struct SilenceDeleteCommand {
  MESH_MESSAGE(SilenceDeleteCommand, MESH_SILENCE_DELETE_FIELDS)
};

// Without an ID, a reason, an author or times.
[[nodiscard]] ProblemSilence silence_of(const Problem& problem);
[[nodiscard]] Status check_silence(const SilencePutCommand& command);

[[nodiscard]] bool is_in_effect(const ProblemSilence& silence, WallTime now);
// False for a problem that has another cause, is more severe, or has spread to other services or hosts.
[[nodiscard]] bool covers(const ProblemSilence& silence, const Problem& problem);

// Whether the caller may create or remove it. Errors: Denied.
[[nodiscard]] Status permit_silence(Rights& rights, const ProblemSilence& silence);
// The silence as the caller may see it, if at all.
[[nodiscard]] std::optional<ProblemSilence> visible_silence(Rights& rights, ProblemSilence silence);

}  // namespace mesh::model
