// Handler of /v1/agent/host: what this host is made of, by its kernel, in the shape that Consul's clients know.
#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>

#include <algorithm>
#include <charconv>
#include <map>

#include "agent/http_api/call.h"
#include "agent/http_api/routes.h"
#include "agent/http_api/v1/shapes.h"
#include "base/clock.h"
#include "base/os/file.h"

namespace mesh::agent {
namespace {

constexpr ByteCount kProcFileMax{4 << 20};  // cpuinfo has some 1.5 KB for each of up to a thousand processors

void write_share(JsonWriter& out, std::string_view key, std::uint64_t part, std::uint64_t whole) {
  out.key(key);
  out.real(whole == 0 ? 0.0 : 100.0 * static_cast<double>(part) / static_cast<double>(whole));
}

template <class Line>
void each_line(std::string_view text, Line line) {
  while (!text.empty()) {
    const std::size_t end = std::min(text.find('\n'), text.size());
    line(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
}

// "MemTotal:       16314284 kB", in bytes.
std::map<std::string, std::uint64_t, std::less<>> memory_table() {
  std::map<std::string, std::uint64_t, std::less<>> out;
  const auto text = read_file("/proc/meminfo", kProcFileMax);
  if (!text.ok()) return out;
  each_line(*text, [&out](std::string_view line) {
    const std::size_t colon = line.find(':'), digits = line.find_first_of("0123456789", std::min(colon, line.size()));
    if (digits == line.npos) return;
    std::uint64_t kilobytes = 0;
    std::from_chars(line.data() + digits, line.data() + line.size(), kilobytes);
    out.emplace(line.substr(0, colon), kilobytes * 1024);
  });
  return out;
}

void write_memory(JsonWriter& out) {
  const auto table = memory_table();
  const auto of = [&table](std::string_view name) {
    const auto found = table.find(name);
    return found == table.end() ? 0 : found->second;
  };
  const std::uint64_t total = of("MemTotal"), unused = of("MemFree") + of("Buffers") + of("Cached");
  const std::uint64_t used = total - std::min(total, unused);
  out.begin_object();
  write_unsigned(out, "total", total);
  write_unsigned(out, "available", of("MemAvailable"));
  write_unsigned(out, "used", used);
  write_share(out, "usedPercent", used, total);
  write_unsigned(out, "free", of("MemFree"));
  write_unsigned(out, "buffers", of("Buffers"));
  write_unsigned(out, "cached", of("Cached"));
  write_unsigned(out, "swapTotal", of("SwapTotal"));
  write_unsigned(out, "swapFree", of("SwapFree"));
  out.end_object();
}

void write_processors(JsonWriter& out) {
  out.begin_list();
  const auto text = read_file("/proc/cpuinfo", kProcFileMax);
  std::int64_t number = 0;
  if (text.ok()) {
    each_line(*text, [&](std::string_view line) {
      if (!line.starts_with("processor")) return;
      out.begin_object();
      write_number(out, "cpu", number++);
      write_number(out, "cores", 1);
      out.end_object();
    });
  }
  out.end_list();
}

void write_system(JsonWriter& out) {
  utsname name{};
  (void)uname(&name);
  struct sysinfo info{};
  (void)sysinfo(&info);
  const auto uptime = static_cast<std::uint64_t>(info.uptime);
  const auto now = static_cast<std::uint64_t>(duration_cast<seconds>(wall_now().time_since_epoch()).count());
  out.begin_object();
  write_text(out, "hostname", name.nodename);
  write_unsigned(out, "uptime", uptime);
  write_unsigned(out, "bootTime", now - std::min(now, uptime));
  write_unsigned(out, "procs", info.procs);
  write_text(out, "os", "linux");
  write_text(out, "kernelVersion", name.release);
  write_text(out, "kernelArch", name.machine);
  out.end_object();
}

void write_disk(JsonWriter& out) {
  struct statvfs disk{};
  (void)statvfs("/", &disk);
  const std::uint64_t total = disk.f_blocks * disk.f_frsize, used = total - disk.f_bfree * disk.f_frsize;
  out.begin_object();
  write_text(out, "path", "/");
  write_unsigned(out, "total", total);
  write_unsigned(out, "free", disk.f_bavail * disk.f_frsize);
  write_unsigned(out, "used", used);
  write_share(out, "usedPercent", used, total);
  write_unsigned(out, "inodesTotal", disk.f_files);
  write_unsigned(out, "inodesFree", disk.f_ffree);
  out.end_object();
}

}  // namespace

void handlers::agent_host(std::unique_ptr<Call> call) {
  call->reply(call->json([](JsonWriter& out) {
    out.begin_object();
    out.key("Memory");
    write_memory(out);
    out.key("CPU");
    write_processors(out);
    out.key("Host");
    write_system(out);
    out.key("Disk");
    write_disk(out);
    write_unsigned(out, "CollectionTime", static_cast<std::uint64_t>(wall_now().time_since_epoch().count()));
    out.key("Errors");
    out.null();
    out.end_object();
  }));
}

}  // namespace mesh::agent
