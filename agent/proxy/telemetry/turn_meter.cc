#include "agent/proxy/telemetry/turn_meter.h"

#include <algorithm>

namespace mesh::proxy {

MESH_MESSAGE_TABLE(TurnState, MESH_TURN_STATE_FIELDS)

TurnHandles::TurnHandles(const ProxyMetrics& metrics, Direction direction, std::string source,
                         std::string destination)
    : metrics_(metrics),
      direction_(direction),
      source_(std::move(source)),
      destination_(std::move(destination)) {}

void TurnHandles::observe(Duration turn) {
  if (!seconds_) [[unlikely]]
    seconds_ = metrics_.turn_seconds.with({direction_name(direction_), source_, destination_});
  seconds_->observe(turn);
}

void TurnHandles::count(ReplyCounts counts) {
  if (!replies_) [[unlikely]] {
    const auto series = [this](std::string_view result) {
      return metrics_.replies.with({direction_name(direction_), source_, destination_, result});
    };
    replies_ = {series("ok"), series("error")};
  }
  replies_->ok.add(counts.replies - counts.errors);
  if (counts.errors != 0) replies_->error.add(counts.errors);
}

TurnRule TurnMeter::rule() const {
  if (public_client_) return TurnRule::Untrusted;
  if (reader_.is_redis()) return TurnRule::Pipelines;
  return reader_.is_postgres() ? TurnRule::Replies : TurnRule::Unknown;
}

void TurnMeter::on_client(ByteView data, MonoTime now) {
  reader_.on_client(data);
  if (reader_.expects_no_prompt_reply(data)) return clock_.on_untimed_message();
  clock_.on_client(now, data.size(), rule());
}

void TurnMeter::on_server(ByteView data, MonoTime now) {
  observe(clock_.on_server(now, rule()));
  const ReplyCounts counts = reader_.on_server(data);
  if (counts.replies == 0) return;
  handles_->count(counts);
  replies_.replies += counts.replies;
  replies_.errors += counts.errors;
}

TalliedTimes TurnMeter::take(MonoTime now) {
  const TurnTimes times = clock_.take(now, rule());
  const ReplyCounts counts = std::exchange(replies_, {});
  return {times.turns, times.time, counts.replies, counts.errors};
}

TurnState TurnMeter::hand_over(MonoTime now) {
  const ReplyReader::Saved saved = reader_.save();
  TurnState state;
  state.reader.assign(saved.begin(), saved.end());
  state.waited = clock_.waited(now, rule());
  const TurnHabits& habits = handles_->habits();
  state.responds = habits.responds;
  state.one_way = std::max(habits.one_way_until - now, Duration{});
  clock_.hand_over();
  return state;
}

void TurnMeter::resume(const std::optional<TurnState>& state, MonoTime now) {
  ReplyReader::Saved saved{};
  if (!state || state->reader.size() != saved.size()) return reader_.stop();
  std::ranges::copy(state->reader, saved.begin());
  reader_ = ReplyReader(saved);
  TurnHabits& habits = handles_->habits();
  habits.responds = habits.responds || state->responds;
  if (state->one_way > Duration{})
    habits.one_way_until =
        std::max<MonoTime>(habits.one_way_until, now + std::min(state->one_way, kOneWayRemembered));
  if (state->waited) clock_.resume(now, *state->waited);
}

}  // namespace mesh::proxy
