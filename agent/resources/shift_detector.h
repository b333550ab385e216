// Compares the resources of one place, a host or an instance, with their own past. No I/O; any one thread.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/time.h"
#include "model/problems/resources.h"

namespace mesh::agent::resources {

inline constexpr Duration kPastMin = seconds(30);         // before a level can be unusual
inline constexpr Duration kShiftRecurrence = minutes(2);  // a scarcity that returns sooner is the same shift
inline constexpr Duration kShiftLengthMax = hours(6);     // after which a raised level is the usual one

// One resource during one sampling period, in the unit of its shifts. Events are counted per period.
struct Level {
  model::Resource resource = model::Resource::Cpu;
  std::optional<double> value{};  // absent if it could not be read
  std::string where{};
};

struct Period {
  MonoTime start;
  MonoTime end;
};

class ShiftDetector {
 public:
  explicit ShiftDetector(model::Resource resource) : resource_(resource) {}

  // REQUIRES consecutive periods of positive length.
  void update(const Level& level, Period period);
  // The current shift, or one that ended within model::kResourceShiftKept.
  [[nodiscard]] std::optional<model::ResourceShift> shift(MonoTime now) const;
  // Whether the absence of a shift shows that the resource is not scarce.
  [[nodiscard]] bool can_judge() const;
  [[nodiscard]] bool was_read() const { return read_; }

 private:
  struct Shift {
    MonoTime start;
    MonoTime last_scarce;
    double before = 0;
    double level = 0;
    bool ended = false;
    std::string where{};
  };
  struct Spike {  // scarce, but not yet for long enough
    Period period;
    double value = 0;
  };

  [[nodiscard]] bool lasts() const { return shift_ && !shift_->ended; }
  [[nodiscard]] bool is_scarce(double value) const;
  void begin_shift(MonoTime start, double value);
  void extend_shift(double value, const std::string& where, MonoTime now);
  void learn(double value, Period period);

  model::Resource resource_;
  bool read_ = false;
  Duration past_{};
  double usual_ = 0;
  double deviation_ = 0;
  double lowest_ = 1;  // of a share
  std::optional<Spike> spike_;
  std::optional<Shift> shift_;
};

class PlaceShifts {
 public:
  // A resource that is missing from `levels` could not be read.
  void update(const std::vector<Level>& levels, Period period);
  [[nodiscard]] model::ResourceReport report(std::string instance, MonoTime now) const;

 private:
  std::map<std::pair<model::Resource, std::string>, ShiftDetector> detectors_;  // each mount has its own
};

}  // namespace mesh::agent::resources
