#include "agent/resources/sampler.h"

#include <filesystem>
#include <fstream>

#include "agent/doctor/memory_kills.h"
#include "base/os/file.h"
#include "tests/test.h"

namespace mesh::agent::resources::sampler_test {

using model::Resource;

constexpr const char* kWeb = "shop.slice/web.service";
constexpr const char* kJob = "shop.slice/job.service";

struct Counts {
  std::uint64_t cpu_wait = 0, periods = 0, throttled = 0, limit_hits = 0, kills = 0, forks = 0, frozen = 0;
  std::uint64_t limit_mib = 0;
};

std::string pressure_text(std::uint64_t total) {
  return fmt::format(
      "some avg10=0.00 avg60=0.00 avg300=0.00 total={}\n"
      "full avg10=0.00 avg60=0.00 avg300=0.00 total=0\n",
      total);
}

// The files of a kernel, on which the instance "web" listens in kWeb.
struct Host {
  explicit Host(bool is_hybrid) : hybrid(is_hybrid) {
    write(unified() + "/cgroup.controllers", hybrid ? "\n" : "cpu io memory pids\n");
    for (const char* path : {"shop.slice", kWeb, kJob}) set(path, {});
    files = CgroupFiles::find(dir.file("cgroup"));
    watched[0].listener_cgroup = files->id(kWeb);
    sampler.emplace(KernelPaths{dir.file("proc"), dir.file("cgroup")}, "system.slice/meshd.service");
    for (int i = 0; i < 8; ++i) sample();
  }

  std::string unified() const { return hybrid ? "cgroup/unified" : "cgroup"; }

  void write(const std::string& name, const std::string& text) const {
    const std::filesystem::path path = dir.file(name);
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text;
  }

  void set(const std::string& path, const Counts& counts) const {
    const auto put = [&](const std::string& root, std::string_view file, const std::string& text) {
      write(fmt::format("{}/{}/{}", root, path, file), text);
    };
    put(unified(), "cpu.pressure", pressure_text(counts.cpu_wait));
    put(unified(), "memory.pressure", pressure_text(0));
    put(unified(), "io.pressure", pressure_text(0));
    put(unified(), "cgroup.events", fmt::format("populated 1\nfrozen {}\n", hybrid ? 0 : counts.frozen));
    const std::string usage = "usage_usec 2551079\nuser_usec 2142676\nsystem_usec 408402\n";
    const std::string quota =
        fmt::format("nr_periods {}\nnr_throttled {}\n", counts.periods, counts.throttled);
    const std::string limit = fmt::format("{}\n", counts.limit_mib << 20);
    put(hybrid ? "cgroup/pids" : "cgroup", "pids.events", fmt::format("max {}\n", counts.forks));
    if (hybrid) {
      put(unified(), "cpu.stat", usage);
      put("cgroup/cpu", "cpu.stat", quota + "throttled_time 0\n");
      put("cgroup/memory", "memory.failcnt", fmt::format("{}\n", counts.limit_hits));
      put("cgroup/memory", "memory.oom_control",
          fmt::format("oom_kill_disable 0\nunder_oom 0\noom_kill {}\n", counts.kills));
      put("cgroup/memory", "memory.limit_in_bytes", counts.limit_mib == 0 ? "9223372036854771712\n" : limit);
      put("cgroup/freezer", "freezer.state", counts.frozen != 0 ? "FROZEN\n" : "THAWED\n");
      return;
    }
    put("cgroup", "cpu.stat", counts.periods == 0 ? usage : usage + quota + "throttled_usec 0\n");
    for (const char* file : {"memory.events", "memory.events.local"})
      put("cgroup", file,
          fmt::format("low 0\nhigh 0\nmax {0}\noom {1}\noom_kill {1}\n", counts.limit_hits, counts.kills));
    put("cgroup", "memory.max", counts.limit_mib == 0 ? "max\n" : limit);
  }

  // The old folders stay, so that their inodes are not reused.
  void remove(const std::string& path) {
    for (const std::string& root : {unified(), std::string(hybrid ? "cgroup/memory" : "")})
      if (!root.empty())
        std::filesystem::rename(dir.file(root + "/" + path), dir.file(fmt::format("old-{}", ++removed)));
  }

  void restart(const std::string& path, const Counts& counts = {.limit_mib = 64}) {
    remove(path);
    set(path, counts);
    if (path == kWeb) watched[0].listener_cgroup = files->id(kWeb);
  }

  void sample() {
    write("proc/vmstat", fmt::format("pgfree 81\nallocstall_normal {}\noom_kill {}\n", reclaims, kills));
    last = sampler->sample(watched, now += seconds(5));
  }

  model::ResourceReport report(std::string_view instance) const {
    const auto found = std::ranges::find(last.reports, instance, &model::ResourceReport::instance);
    return found != last.reports.end() ? *found : model::ResourceReport();
  }

  // Zero without a shift.
  model::ResourceShift shift(std::string_view instance, Resource resource) const {
    for (const model::ResourceShift& shift : report(instance).shifts)
      if (shift.resource == static_cast<std::uint32_t>(resource)) return shift;
    return {};
  }
  double kills_of(std::string_view instance) const { return shift(instance, Resource::OutOfMemory).now; }

  bool hybrid;
  TempDir dir = TempDir::make().value();
  std::optional<CgroupFiles> files;
  std::optional<Sampler> sampler;
  std::vector<WatchedInstance> watched{{.id = "web", .accept_queue = 0}};
  std::uint64_t kills = 2, reclaims = 0, removed = 0;
  MonoTime now;
  Sample last;
};

template <class Test>
void on_both_versions(Test test) {
  for (const bool hybrid : {false, true}) {
    CAPTURE(hybrid);
    Host host(hybrid);
    test(host);
  }
}

TEST_CASE("a calm instance reports only what is measured, and never anything else") {
  on_both_versions([](Host& host) {
    const auto calm = host.last.reports;
    const std::uint32_t all = 2 * resource_bit(Resource::Frozen) - 1 - resource_bit(Resource::DiskSpace);
    EXPECT(host.report("web") == model::ResourceReport{"web", all, {}});
    EXPECT_EQ(host.report("").measured, resource_bit(Resource::OutOfMemory));  // it has no /proc/pressure
    host.set(kWeb, {.cpu_wait = 100'000, .periods = 50, .throttled = 1});
    host.sample();
    EXPECT(host.last.reports == calm);
  });
}

TEST_CASE("pressure and the events of limits become shifts, also those of a parent's limit") {
  on_both_versions([](Host& host) {
    host.watched[0].accept_queue = 129;
    for (const std::uint64_t n : {1U, 2U}) {
      host.set(kWeb, {.cpu_wait = n * 3'750'000, .limit_hits = n * 50, .forks = n, .frozen = 1});
      host.set("shop.slice", {.periods = n * 50, .throttled = n * 25});
      host.sample();
    }
    EXPECT_EQ(host.shift("web", Resource::Cpu).now, 0.75);
    EXPECT_EQ(host.shift("web", Resource::CpuQuota).now, 0.5);
    EXPECT_EQ(host.shift("web", Resource::CpuQuota).where, "shop.slice");
    EXPECT_EQ(host.shift("web", Resource::MemoryLimit).now, 10);
    EXPECT_EQ(host.shift("web", Resource::Tasks).now, 2);
    EXPECT_EQ(host.shift("web", Resource::Frozen).now, 1);
    EXPECT_EQ(host.shift("web", Resource::ListenQueue).now, 129);
    EXPECT_EQ(host.report("web").shifts.size(), 6U);
  });
}

TEST_CASE("the host's pressure and connection tracking table have shifts") {
  Host host(false);
  host.write("proc/sys/net/netfilter/nf_conntrack_max", "1000\n");
  for (std::uint64_t n = 0; n < 10; ++n) {
    host.write("proc/pressure/io", pressure_text(n < 8 ? 0 : (n - 7) * 2'500'000));
    host.write("proc/sys/net/netfilter/nf_conntrack_count", n < 9 ? "12\n" : "1003\n");
    host.sample();
  }
  EXPECT_EQ(host.shift("", Resource::Io).now, 0.5);
  EXPECT_EQ(host.shift("", Resource::Conntrack).now, 1);
}

TEST_CASE("a kill is counted whether the cgroup stays, is recreated or is gone") {
  on_both_versions([](Host& host) {
    ++host.kills;
    host.set(kWeb, {.kills = 1, .limit_mib = 64});
    host.sample();
    EXPECT_EQ(host.kills_of("web"), 1);
    host.restart(kWeb);  // after the kill was counted
    host.sample();
    ++host.kills;
    host.restart(kWeb);
    host.sample();
    EXPECT_EQ(host.kills_of("web"), 2);
    ++host.kills;
    host.remove(kWeb);
    host.watched[0].listener_cgroup = 0;
    host.sample();
    host.sample();
    EXPECT_EQ(host.kills_of("web"), 3);
    EXPECT_EQ(host.kills_of(""), 0);

    const doctor::Findings findings = doctor::memory_kill_findings(host.last.memory_kills);
    REQUIRE_EQ(findings.size(), 1U);
    EXPECT_EQ(
        findings[0].what,
        "the kernel killed 3 of its processes for lack of memory, the last one 5s ago; its limit is 64 MiB");
    EXPECT(findings[0].fix.find("'systemctl set-property web.service MemoryMax=128M'") != std::string::npos);
    ++host.kills;
    host.set(kWeb, {.kills = 1, .limit_mib = 128});  // raised just after another kill
    host.sample();
    EXPECT(host.last.memory_kills.empty());
  });
}

TEST_CASE("a restart is not blamed on a kill in another cgroup") {
  on_both_versions([](Host& host) {
    ++host.kills;
    host.set(kJob, {.kills = 1});
    host.restart(kWeb);
    host.sample();
    EXPECT_EQ(host.kills_of("web"), 0);

    // The job is now in a crash loop, and its cgroup is recreated each time.
    for (const bool restarts : {false, true, false}) {
      ++host.kills;
      host.restart(kJob);
      if (restarts) host.restart(kWeb);
      host.sample();
    }
    EXPECT_EQ(host.kills_of("web"), 0);
    ++host.kills;
    host.restart(kWeb);  // but a second coincidence is unlikely
    host.sample();
    EXPECT_EQ(host.kills_of("web"), 1);
  });
}

TEST_CASE("a kill is the host's only if the host had to reclaim memory") {
  on_both_versions([](Host& host) {
    ++host.kills;
    ++host.reclaims;
    host.set(kWeb, {.kills = 1});
    host.sample();
    EXPECT_EQ(host.kills_of(""), 1);
    REQUIRE_EQ(host.last.memory_kills.size(), 1U);
    EXPECT(host.last.memory_kills[0].host_was_short);
    host.now += kMemoryKillKept;
    host.sample();
    EXPECT(host.last.memory_kills.empty());
  });
}

TEST_CASE("an instance without a usable listener is found by its rule or its container") {
  Host host(false);
  const std::string id = "4f2a9c0e71b3" + std::string(52, 'a');
  const std::string container = "machine.slice/libpod-" + id + ".scope";
  host.set("machine.slice/libpod-conmon-" + id + ".scope", {});
  host.set("init.scope", {});
  const std::vector<std::pair<WatchedInstance, std::string>> cases{
      {{.unit = "job.service", .listener_cgroup = host.files->id(kWeb)}, kWeb},
      {{.unit = "job.service", .listener_cgroup = host.files->id("init.scope")}, kJob},
      {{.cgroup = std::string("/") + kJob}, kJob},
      {{.container_id = id.substr(0, 12)}, container},
      {{.unit = "absent.service"}, ""},
      {{.listener_cgroup = host.files->id("")}, ""}};
  host.set(container, {});
  for (const auto& [instance, path] : cases) {
    CgroupLocation location;
    EXPECT(!CgroupLocator(*host.files, "", host.now).update(instance, location));
    EXPECT_EQ(location.path, path);
  }
}

TEST_CASE("a cgroup that an instance shares with unrelated processes is not measured") {
  for (const char* path :
       {"", "system.slice", "lab", "lab/agent", "init.scope", "system.slice/web.socket",
        "system.slice/docker.service", "system.slice/supervisor.service",
        "user.slice/user-1000.slice/session-3.scope", "user.slice/user-1000.slice/user@1000.service"})
    EXPECT_FALSE_MESSAGE(is_dedicated_cgroup(path, "lab/agent"), path);
  for (const char* path :
       {"lab/agent2", "system.slice/web.service", "system.slice/run-r1.scope", "docker/4f2a",
        "user.slice/user-1000.slice/user@1000.service/app.slice/web.service"})
    EXPECT_FALSE_MESSAGE(!is_dedicated_cgroup(path, "lab/agent"), path);
}

}  // namespace mesh::agent::resources::sampler_test
