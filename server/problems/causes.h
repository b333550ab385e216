// The rules that name the cause of a symptom and the next actions. Pure; any thread.
#pragma once

#include "model/catalog/is_routed.h"
#include "server/problems/check_watch.h"
#include "server/problems/host_links.h"
#include "server/problems/pair_window.h"
#include "server/problems/problem_finder.h"

namespace mesh::server {

// Circumstantial evidence is only listed, and a lead is offered as one. The other kinds name a cause.
enum class Evidence : std::uint8_t { Circumstantial, Lead, Fitting, Direct };
struct Clue {
  Evidence evidence = Evidence::Circumstantial;
  WallTime since;
  model::Problem suspect;  // its ID, rule, cause and actions are for the symptom's problem
  WallTime seen{};         // when the traffic last supported it
  bool named = false;      // it is not circumstantial, and no other suspect is as good
};

struct CauseContext {
  const ProblemInput& input;
  const CheckWatch& checks;
  const HostLinks& links;
  const PairWindows& pairs;
  WallTime first_step;                 // the pairs that it contains are not new
  std::map<std::string, Clue>& named;  // by service: the best clue of the last minute
  std::vector<model::Problem> packet_loss = links.packet_loss();
  std::multimap<std::string_view, const PairWindows::value_type*> callers{};  // by destination
  std::vector<const Symptom*> roots{};
  std::vector<std::string> sources{};  // of the symptom, which may cover several pairs
};

// The result's ID is the key under which problems with the same cause merge. It has no callers yet.
[[nodiscard]] model::Problem diagnose_symptom(const Symptom& symptom, const CauseContext& context);

[[nodiscard]] bool is_denial_reason(const FailureReason& reason);
// What changed around a symptom, best first, with one clue for all evidence that agrees (clues.cc).
[[nodiscard]] std::vector<Clue> rank_clues(const Symptom& symptom, const CauseContext& context);

[[nodiscard]] inline bool lists(const model::ProblemEvent& event, std::string_view service) {
  return std::ranges::count(event.services, service) > 0;
}
// Whether the event happened shortly before a problem that began in the step starting at `since`.
[[nodiscard]] inline bool precedes_problem(const model::ProblemEvent& event, WallTime since) {
  const Duration noticed = is_instance_restart(event) ? seconds(15) : model::kTrafficReportWindow;
  return event.time >= since - minutes(2) && event.time <= since + model::kTrafficStep + noticed;
}

// Adds the changes and restarts that preceded a check's problem, and names the latest in its cause.
[[nodiscard]] model::Problem with_events(model::Problem problem, std::span<const model::ProblemEvent> events);
// The problems that exist without failed or slow calls, and may also explain them (problem_finder.cc).
[[nodiscard]] model::Problem finding_problem(const HostFinding& found);
// `source` waits on open connections, and `destination` or only that `instance` has stopped responding.
[[nodiscard]] model::Problem unresponsive_problem(const std::string& source, const std::string& destination,
                                                  WallTime since, const std::string& instance = {});

}  // namespace mesh::server
