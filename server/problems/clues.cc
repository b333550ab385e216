#include "base/text/scan.h"
#include "server/problems/causes.h"
#include "server/problems/problem_text.h"

namespace mesh::server {
namespace {

constexpr ReasonSet kOverloadReasons{ReasonCode::ConnectionLimit, ReasonCode::UpstreamLimit,
                                     ReasonCode::RateLimited,     ReasonCode::Overloaded,
                                     ReasonCode::ConnectTimeout,  ReasonCode::ResetByDestination};
constexpr std::size_t kClueSearchMax = 64;

class ClueSearch {
  using enum Evidence;
  using enum model::TrafficDimension;

 public:
  ClueSearch(const Symptom& symptom, const CauseContext& context) : symptom_(symptom), context_(context) {}

  std::vector<Clue> run() {
    if (!reason_.empty() && !reason_.in(kTimeoutReasons) && !reason_.in(kOverloadReasons)) return {};
    const std::string status = common_factor(symptom_, Status).value;
    const bool overloaded =
        waits_ || reason_.in(kOverloadReasons) || is_among(status, "429 503 grpc-8 grpc-14");
    const bool busier = inspect_callers(service_, overloaded);
    auto at = context_.pairs.lower_bound({service_, {}});
    const bool returned = reason_.empty() || waits_ || reason_.code == ReasonCode::ResetByDestination;
    for (; returned && at != context_.pairs.end() && at->first.first == service_; ++at)
      if (at->first.second != service_) inspect_dependency(at->first.second, at->second, busier);
    if (!skipped_.empty())
      add(Circumstantial, symptom_.since + minutes(2), "unknown", service_,
          fmt::format("{} has nearly stopped calling {}, probably because it fails before those calls.",
                      service_, name_list(skipped_)),
          fmt::format("Read the log of {}.", service_))
          .named_services = skipped_;
    for (const model::Problem& loss : context_.packet_loss)
      if (waits_ && share_on_host(symptom_, loss.node, true) >= 0.5) clues_.push_back({Direct, {}, loss});
    inspect_host();
    inspect_capacity(overloaded);
    const auto explains = [](const Clue& c) { return c.evidence >= Lead || c.suspect.rule == "stalled"; };
    if (symptom_.kind == SymptomKind::Errors && waits_ && lingers_ && std::ranges::none_of(clues_, explains))
      add(Lead, symptom_.since + minutes(3), "unknown", service_,
          service_ + " waits before it fails, but not for a service in the mesh.",
          fmt::format("Check {} itself (CPU, locks, workers) and what it calls outside the mesh.", service_));
    return combine();
  }

 private:
  // Joins the clues that agree. A named clue wins ties, and outlasts steps in which the traffic is unclear.
  std::vector<Clue> combine() {
    const auto better = [](const Clue& a, const Clue& b) {
      return std::tie(b.evidence, a.since, b.named) < std::tie(a.evidence, b.since, a.named);
    };
    std::ranges::stable_sort(clues_, better);
    for (Clue& clue : clues_) clue.seen = context_.input.now;
    Clue& held = context_.named[service_];
    if (held.named && held.seen + model::kTrafficStep >= symptom_.since) clues_.push_back(held);
    std::vector<Clue> ranked;
    for (Clue& clue : clues_) {
      const model::Problem& more = clue.suspect;
      const auto same = std::ranges::find_if(ranked, [&more](const Clue& known) {
        return known.suspect.id == more.id && known.suspect.rule == more.rule;
      });
      if (same == ranked.end()) {
        ranked.push_back(std::move(clue));
      } else if (clue.named) {
        same->named = true;
        if (clue.evidence > same->evidence)
          std::tie(same->evidence, same->since, same->seen) = std::tie(clue.evidence, clue.since, clue.seen);
      } else if (model::Problem& all = same->suspect; all.cause.size() < 200 && all.cause != more.cause) {
        all.cause += " " + more.cause;
        merge_details(all, more);
      }
    }
    if (ranked.empty()) return ranked;
    std::ranges::stable_sort(ranked, better);
    Clue& best = ranked[0];
    best.named = best.evidence != Circumstantial && std::ranges::all_of(ranked, [&](const Clue& rival) {
                   return rival.suspect.id == best.suspect.id || better(best, rival);
                 });
    held = best.suspect.kind.empty() && best.suspect.rule != "capacity" ? best : Clue{};  // else it is exact
    return ranked;
  }

  [[nodiscard]] bool at_onset(const model::ProblemEvent& event, const std::string& service) const {
    return lists(event, service) && precedes_problem(event, symptom_.since) &&
           event.time >= symptom_.since - seconds(30);
  }

  // Fewer instances carry the load. A failing check may also be an effect, so it ranks last among equals.
  void inspect_capacity(bool overloaded) {
    const std::size_t first = clues_.size();
    const auto instances = context_.input.catalog.instances_of(service_);
    auto lost = std::ranges::count(instances, model::CheckStatus::Critical, &model::InstanceView::status);
    const auto left = std::ssize(instances) - lost;
    const std::string restore = fmt::format("Restore or add instances of {}.", service_);
    for (const CheckProblem* check : context_.checks.of(service_)) {
      const bool drained = check->problem.rule == "maintenance";
      if (check->recovered || !(overloaded || drained) || clues_.size() + 1 >= kClueSearchMax) continue;
      const bool precedes = check->began <= symptom_.since + model::kTrafficStep &&
                            (overloaded || check->began >= symptom_.since - seconds(30));
      const WallTime since = drained ? std::max(check->began, symptom_.since) : symptom_.since + minutes(2);
      merge_names(add(precedes ? Fitting : Circumstantial, since, "capacity", service_, check->problem.cause,
                      drained ? check->problem.actions.at(0).text : restore),
                  check->problem);
    }
    for (const model::ProblemEvent& event : context_.input.events) {
      if (event.kind != "service" || event.action == "changed" || !at_onset(event, service_)) continue;
      lost += event.action == "deleted" ? 1 : -1;
      if (event.action == "deleted" && clues_.size() + 1 < kClueSearchMax)
        add(Fitting, event.time, "capacity", service_, event.summary, restore).events = {event};
    }
    const bool enough = lost * (overloaded ? 2 : 1) >= left && !instance_.stands_out;
    for (Clue& clue : std::span(clues_).subspan(first))
      clue.evidence = std::min(clue.evidence, !enough ? Circumstantial : overloaded ? Fitting : Lead);
  }

  // A cause precedes its effect and lasts as long, but a call that hangs is counted only when it ends.
  [[nodiscard]] bool coincides(const Shift& shift, int steps_late = 3) const {
    return shift.since > context_.first_step + model::kTrafficStep &&
           symptom_.since <= shift.since + minutes(1) &&
           shift.since <= symptom_.since + model::kTrafficStep * steps_late &&
           symptom_.latest <= shift.latest + model::kTrafficStep * 3;
  }

  model::Problem& add(Evidence evidence, WallTime since, model::ProblemRule rule, const std::string& service,
                      std::string cause, std::string advice = {}) {
    if (clues_.size() >= kClueSearchMax) clues_.erase(std::ranges::min_element(clues_, {}, &Clue::evidence));
    clues_.push_back({evidence, since,
                      basic_problem("service " + service, rule, "", std::move(cause), std::move(advice))});
    clues_.back().suspect.service = service;
    return clues_.back().suspect;
  }

  // Returns whether a caller has appeared or raised its rate.
  bool inspect_callers(const std::string& service, bool overloaded) {
    const auto [first, last] = context_.callers.equal_range(service);
    float load = 0;
    float added = 0;  // by all callers together
    for (auto at = first; at != last; ++at) {
      const Trend& calls = at->second->second.load;
      load += coincides(calls.rise) ? calls.rise.from : calls.usual;
      added += coincides(calls.rise, 1) ? calls.rise.to - calls.rise.from : 0;
    }
    bool found = false;
    for (auto at = first; at != last; ++at) {
      const auto& [names, window] = *at->second;
      if (service != service_ && clues_.size() >= kClueSearchMax) break;
      if (service == service_ && instance_.stands_out && coincides(window.busiest.rise, 0) &&
          instance_.call_share >= 1.5 * window.busiest.rise.from)
        add(Lead, window.busiest.rise.since, "instance", service,
            fmt::format("The share of the calls that go to instance {} has jumped.", instance_.value),
            fmt::format("Check the weights, routes and other instances of {}.", service));
      const bool bytes = !coincides(window.load.rise, 1) || window.load.rise.to < 2 * window.load.rise.from;
      const Shift& rise = bytes ? window.received.rise : window.load.rise;
      if (!coincides(rise, 1) || (service != service_ && names.first == service_)) continue;
      found = true;
      // A victim's retries also raise its rate, but not the rate of its successes.
      const bool leads =
          rise.since < symptom_.since || rise.to * (1 - symptom_.recent.error_share()) > 1.5 * rise.from;
      const bool victim = rise.from > 0 && std::ranges::count(context_.sources, names.first) > 0;
      const bool doubles = !bytes && load > 0.5 && added >= load;
      const bool retries = victim && !leads;
      Evidence strength = service == service_ && (waits_ || !retries) ? Lead : Circumstantial;
      const bool harms_others =
          !victim && service == service_ && context_.sources != std::vector{names.first};
      if (!retries && (overloaded || harms_others)) strength = Direct;
      std::string change = fmt::format("raised its calls to {} from {:.3g} to", service, rise.from / 10);
      if (rise.from < 0.5) change = fmt::format("began to call {}, at", service);
      change = bytes ? "began to read much more data from " + service
                     : fmt::format("{} {:g} per second", change, rise.to / 10);
      model::Problem& suspect =
          add(doubles ? strength : Circumstantial, rise.since + minutes(retries ? 2 : 0), "overload", service,
              fmt::format("{} {}{}.", names.first, change, retries ? ", probably by retrying" : ""),
              fmt::format(fmt::runtime(retries ? "Limit the retries of {}, or shed load until {} recovers."
                                               : "Stop or rate-limit {}, or add instances of {}."),
                          names.first, service));
      suspect.named_services.push_back(names.first);
      if (service != service_) suspect.named_kinds = {"intention"};  // the permission to see its traffic
    }
    return found;
  }

  void inspect_dependency(const std::string& name, const PairWindow& window, bool busier) {
    const model::Catalog& catalog = context_.input.catalog;
    // A fault of a dependency would affect every instance.
    const Evidence fitting = instance_.stands_out ? Circumstantial : Fitting;
    const Shift& quiet =
        window.http || coincides(window.calls.fall) ? window.calls.fall : window.received.fall;
    const auto frozen = std::ranges::find_if(window.flows, [this](const auto& flow) {
      return flow.second.silence().to > (waits_ ? 0 : 1) && coincides(flow.second.silence());
    });
    const bool stopped = coincides(quiet) || coincides(window.flows[0].second.silence());
    const bool resized = coincides(window.size.rise) || coincides(window.size.fall);
    const std::string inspect =
        fmt::format("Check {} for a lock, a hang, a connection limit or errors in its log.", name);
    if (stopped && !model::is_peer_key(name) && !has_usable_instance(catalog, name) &&
        !is_routed(catalog, name)) {
      add(Direct, symptom_.since, "no-instance", name,
          fmt::format("{} has no {} instance, so {} can no longer call it.", name,
                      catalog.has_service(name) ? "healthy" : "registered", service_),
          fmt::format("Restore an instance of {}.", name));
    } else if (frozen != window.flows.end()) {
      const WallTime since = frozen->second.silence().since;
      clues_.push_back({Direct, since, unresponsive_problem(service_, name, since, frozen->first)});
    } else if (coincides(window.stuck.rise)) {
      add(waits_ ? fitting : Circumstantial, window.stuck.rise.since, "stalled", name,
          fmt::format("{} calls or connections from {} are waiting for {} to respond.", window.stuck.rise.to,
                      service_, name),
          inspect);
    } else if (!window.http && coincides(window.calls.rise) && window.calls.rise.latest >= symptom_.latest) {
      add(busier ? Circumstantial : fitting, window.calls.rise.since, "reconnects", name,
          fmt::format("{} keeps reconnecting to {}, {:g} times per second, as when {} rejects or stalls it.",
                      service_, name, window.calls.rise.to / 10, name),
          inspect);
    } else if (stopped) {
      skipped_.push_back(name);
    } else if (resized || coincides(window.calls.rise) || coincides(window.received.rise)) {
      const char* sized = coincides(window.size.rise) ? "larger" : "smaller";
      add((busier || waits_) && !resized ? Circumstantial : std::min(fitting, Lead),
          symptom_.since + minutes(1), "dependency", name,
          fmt::format("{} still reaches {}, but {}.", service_, name,
                      resized ? fmt::format("its responses have become {}", sized)
                              : "that traffic has risen sharply"),
          fmt::format("Check what {} returns to {}: read its log, and review its latest data or settings.",
                      name, service_));
    }
    inspect_callers(name, waits_ && !window.http && !instance_.stands_out);
    for (const model::Problem& loss : context_.packet_loss) {
      const auto is_lossy = [&loss](const auto& view) { return view.node->name == loss.node; };
      if (waits_ && std::ranges::any_of(catalog.instances_of(name), is_lossy))
        clues_.push_back({Fitting, WallTime(), loss});
    }
    for (const model::ProblemEvent& event : context_.input.events) {
      if (!at_onset(event, name) || event.summary.ends_with("to passing.")) continue;
      if (is_among(event.kind, "intention grant")) continue;  // a denial would show in the pair's own calls
      const bool fits = fitting == Fitting || event.node == host_.value;
      add(fits && event.kind != "check" ? Lead : Circumstantial, event.time, "change", name, event.summary,
          fmt::format("Review the change to {}{}{}, which {} calls, and roll it back if it is at fault.",
                      name, event.node.empty() ? "" : " on ", event.node, service_))
          .events = {event};
    }
  }

  // Services that go wrong together on one host implicate it, whatever their symptoms.
  void inspect_host() {
    std::vector<std::string> names{service_};
    bool unrelated = false;  // otherwise one service may only pass on the fault of another
    const auto note = [&](const std::string& name, WallTime since) {
      if (name.empty() || name == service_ || std::chrono::abs(since - symptom_.since) > minutes(1)) return;
      add_name(names, name);
      unrelated |= !context_.pairs.contains({service_, name}) && !context_.pairs.contains({name, service_});
    };
    for (const Symptom* other : context_.roots) {
      const Factor theirs = common_factor(*other, Host);
      if (host_.value == theirs.value && (host_.stands_out || theirs.stands_out))
        note(other->destination, other->since);
    }
    for (const auto& [check, reported, outage, recovered, began] : context_.checks.problems())
      if (host_.stands_out && check.node == host_.value && check.rule == "check" && reported && !recovered)
        note(check.service, began);
    if (names.size() < (unrelated ? 2U : 3U)) return;
    std::ranges::sort(names);
    const std::string cause = fmt::format("Host {} is probably overloaded or faulty: {} went wrong there.",
                                          host_.value, name_list(names));
    model::Problem& suspect =
        add(Fitting, {}, "host", service_, cause, "Check its CPU, memory, disks and local daemons.");
    suspect.id = "node " + (suspect.node = host_.value);
    suspect.title = "Several services go wrong on host " + host_.value;
    suspect.named_services = names;
  }

  const Symptom& symptom_;
  const CauseContext& context_;
  const std::string& service_ = symptom_.destination;
  FailureReason reason_ = main_reason(symptom_);
  Factor instance_ = common_factor(symptom_, Instance);
  Factor host_ = common_factor(symptom_, Host);
  bool lingers_ = symptom_.p99 >= std::max(1.0, 4 * symptom_.usual_p99);
  bool waits_ =
      symptom_.kind == SymptomKind::Slow || (reason_.empty() ? lingers_ : reason_.in(kTimeoutReasons));
  std::vector<std::string> skipped_;  // the dependencies that it no longer calls
  std::vector<Clue> clues_;
};

}  // namespace

std::vector<Clue> rank_clues(const Symptom& symptom, const CauseContext& context) {
  return ClueSearch(symptom, context).run();
}

}  // namespace mesh::server
