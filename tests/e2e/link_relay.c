// Carries Ethernet frames between two TAP devices, as an imperfect network would. link.py starts it.
//
//   link_relay SEED NAMESPACE DEVICE NAMESPACE DEVICE
//
// Each line on standard input replaces the settings, in the order of `struct settings`, and is acknowledged
// with a line. The program exits at the end of its input.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <net/ethernet.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum {
  kFrameAt = sizeof(struct virtio_net_hdr),
  kIpAt = kFrameAt + ETHER_HDR_LEN,
  kPacketBytesMax = kIpAt + 65536,
  kReadsPerTurn = 32,
  kFlowSets = 1 << 15,
  kFlowsPerSet = 8,
};
static const double kQueueSeconds = 0.1;  // packets that would wait longer for the link are dropped
static const double kOffloadBitsPerSecondMin = 100e6;

static struct settings {
  double round_trip;
  double loss;
  double bits_per_second;
  double forget_after;  // seconds; 0: no firewall
  int blocked[2];       // by the sending device
} settings = {.bits_per_second = 10e9};

struct packet {
  struct packet* next;
  double due;
  size_t size;
  unsigned char bytes[];
};

struct direction {
  int source, destination;
  struct packet *first, *last;
  double busy_until;
  unsigned short random_state[3];
};

static struct flow {
  uint64_t key;
  double seen;
} flows[kFlowSets][kFlowsPerSet];

static void require(bool condition, const char* what) {
  if (condition) return;
  perror(what);
  exit(1);
}

static double now_seconds(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (double)now.tv_sec + 1e-9 * (double)now.tv_nsec;
}

static int open_device(const char* namespace_name, const char* name) {
  char path[256];
  snprintf(path, sizeof path, "/run/netns/%s", namespace_name);
  const int namespace_file = open(path, O_RDONLY);
  require(namespace_file >= 0 && setns(namespace_file, CLONE_NEWNET) == 0, path);
  close(namespace_file);
  struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
  snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
  const int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  require(device >= 0 && ioctl(device, TUNSETIFF, &request) == 0, "/dev/net/tun");
  return device;
}

// Segments of 64 KiB save most of the CPU time, but would be lost whole and would hold up a slow link.
static void set_offloads(int device) {
  const bool large = settings.loss == 0 && settings.bits_per_second >= kOffloadBitsPerSecondMin;
  require(ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | (large ? TUN_F_TSO4 | TUN_F_TSO6 : 0)) == 0, "offloads");
}

static uint64_t hash_endpoint(uint32_t address, uint16_t port) {
  const uint64_t mixed = ((uint64_t)address << 16 | port) * 0x9e3779b97f4a7c15U;
  return (mixed ^ mixed >> 32) * 0x9e3779b97f4a7c15U;
}

// A stateful firewall for TCP over IPv4. Only a SYN creates state, so an expired connection stays blocked.
static bool firewall_admits(const unsigned char* packet, size_t size, double now) {
  struct iphdr ip;
  struct tcphdr tcp;
  if (size < kIpAt + sizeof ip) return true;
  memcpy(&ip, packet + kIpAt, sizeof ip);
  const size_t tcp_at = kIpAt + 4 * (size_t)ip.ihl;
  if (ip.version != 4 || ip.protocol != IPPROTO_TCP || size < tcp_at + sizeof tcp) return true;
  memcpy(&tcp, packet + tcp_at, sizeof tcp);

  const uint64_t key = hash_endpoint(ip.saddr, tcp.source) + hash_endpoint(ip.daddr, tcp.dest);
  struct flow* set = flows[(key >> 32) % kFlowSets];
  struct flow* flow = set;  // the connection's entry, or else the oldest
  for (int i = 1; i < kFlowsPerSet && flow->key != key; ++i)
    if (set[i].key == key || set[i].seen < flow->seen) flow = &set[i];
  const bool remembered = flow->key == key && now - flow->seen <= settings.forget_after;
  if (settings.forget_after > 0 && !remembered && !(tcp.syn && !tcp.ack)) return false;
  *flow = (struct flow){key, now};
  return true;
}

static bool is_arp(const unsigned char* packet) {
  return (packet[kIpAt - 2] << 8 | packet[kIpAt - 1]) == ETHERTYPE_ARP;
}

static void send_packet(const struct direction* way, const unsigned char* bytes, size_t size) {
  const ssize_t ignored = write(way->destination, bytes, size);  // fails while the device is down
  (void)ignored;
}

static void enqueue(struct direction* way, const unsigned char* bytes, size_t size, double now) {
  if (way->busy_until < now) way->busy_until = now;
  way->busy_until += 8 * (double)(size - kFrameAt) / settings.bits_per_second;
  struct packet* packet = malloc(sizeof *packet + size);
  require(packet != NULL, "malloc");
  *packet = (struct packet){.due = way->busy_until + settings.round_trip / 2, .size = size};
  memcpy(packet->bytes, bytes, size);
  *(way->first ? &way->last->next : &way->first) = packet;
  way->last = packet;
}

static void receive(struct direction* way, bool blocked) {
  static unsigned char bytes[kPacketBytesMax];
  for (int i = 0; i < kReadsPerTurn; ++i) {
    const ssize_t size = read(way->source, bytes, sizeof bytes);
    if (size < kIpAt) return;
    const double now = now_seconds();
    // As on a routed path, a host always finds its next hop. Otherwise a gap would cause EHOSTUNREACH.
    if (is_arp(bytes)) {
      send_packet(way, bytes, (size_t)size);
      continue;
    }
    const bool lost = blocked || erand48(way->random_state) < settings.loss;
    if (!lost && way->busy_until < now + kQueueSeconds && firewall_admits(bytes, (size_t)size, now))
      enqueue(way, bytes, (size_t)size, now);
  }
}

// Returns the seconds until the next packet is due, at most one.
static double deliver(struct direction* way) {
  const double now = now_seconds();
  while (way->first && way->first->due <= now) {
    struct packet* packet = way->first;
    way->first = packet->next;
    send_packet(way, packet->bytes, packet->size);
    free(packet);
  }
  const double wait = way->first ? way->first->due - now_seconds() : 1;
  return wait < 0 ? 0 : wait < 1 ? wait : 1;
}

static bool read_settings(void) {
  char line[256];
  if (!fgets(line, sizeof line, stdin)) return false;
  const int count =
      sscanf(line, "%lf %lf %lf %lf %d %d", &settings.round_trip, &settings.loss, &settings.bits_per_second,
             &settings.forget_after, &settings.blocked[0], &settings.blocked[1]);
  require(count == 6 && settings.bits_per_second > 0, line);
  return true;
}

int main(int count, char** words) {
  if (count != 6) {
    fputs("usage: link_relay SEED NAMESPACE DEVICE NAMESPACE DEVICE\n", stderr);
    return 2;
  }
  const unsigned long seed = strtoul(words[1], NULL, 10);
  const int devices[] = {open_device(words[2], words[3]), open_device(words[4], words[5])};
  struct direction ways[2];
  for (int i = 0; i < 2; ++i)
    ways[i] = (struct direction){devices[i], devices[1 - i], .random_state = {i + 1, seed, seed >> 16}};
  struct pollfd inputs[] = {{devices[0], POLLIN, 0}, {devices[1], POLLIN, 0}, {STDIN_FILENO, POLLIN, 0}};
  setlinebuf(stdout);
  puts("ready");
  for (;;) {
    const double one = deliver(&ways[0]), other = deliver(&ways[1]);
    const struct timespec timeout = {.tv_nsec = (long)(999999999 * (one < other ? one : other))};
    if (ppoll(inputs, 3, &timeout, NULL) <= 0) continue;
    if (inputs[2].revents) {
      if (!read_settings()) return 0;
      for (int i = 0; i < 2; ++i) set_offloads(devices[i]);
      puts("ok");
    }
    for (int i = 0; i < 2; ++i) {
      if (inputs[i].revents & POLLERR) return 0;  // its namespace was deleted
      if (inputs[i].revents) receive(&ways[i], settings.blocked[i]);
    }
  }
}
