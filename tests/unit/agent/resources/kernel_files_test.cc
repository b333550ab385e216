#include "agent/resources/kernel_files.h"

#include <fmt/core.h>

#include "tests/test.h"

namespace mesh::agent::resources::kernel_files_test {

using Points = std::vector<std::string>;

TEST_CASE("kernel counters are found by their whole key, and anything else is not a count") {
  EXPECT(stalled_microseconds("some avg10=19.71 avg60=66.93 avg300=81.64 total=733471721\n"
                              "full avg10=0.00 avg60=0.00 avg300=0.00 total=0\n") == 733471721U);
  for (const char* text : {"", "some avg10=0.00\nfull total=5\n", "full total=5\n", "some total=-1\n"})
    EXPECT(!stalled_microseconds(text));
  EXPECT(keyed_count("oom_kill_disable 0\nunder_oom 0\noom_kill 3\n", "oom_kill") == 3U);
  EXPECT(!keyed_count("oom_kill 3\n", "oom"));
  EXPECT(single_count("67108864\n") == 67108864U);
  EXPECT(!single_count("max\n"));
  EXPECT_EQ(host_reclaim_count("pgfree 9\nallocstall_dma32 2\nallocstall_normal 40\npgskip_dma 7\n"), 42U);
}

TEST_CASE("each writable local file system is listed once, as the unit's sandbox shows it") {
  EXPECT_EQ(local_mount_points(
                R"(410 371 254:1 / / ro,nosuid,relatime shared:215 master:1 - ext4 /dev/vda1 rw,discard
411 410 0:21 / /sys ro,nosuid,nodev,noexec,relatime shared:216 master:7 - sysfs sysfs rw
412 411 0:26 / /sys/fs/cgroup ro,nosuid shared:217 master:9 - tmpfs tmpfs rw,mode=755
413 410 0:23 / /run ro,nosuid,nodev,noexec,relatime shared:230 master:5 - tmpfs tmpfs rw,size=98256k
414 410 0:23 /systemd/inaccessible/dir /home ro,nosuid,nodev,noexec shared:231 master:5 - tmpfs tmpfs rw
415 410 254:1 /var/lib/meshd /var/lib/meshd rw,nosuid,relatime shared:240 master:1 - ext4 /dev/vda1 rw
416 410 254:16 / /srv/my\040data ro,relatime - xfs /dev/vdb rw,attr2,inode64
417 410 254:32 / /srv/archive ro,relatime - ext4 /dev/vdc ro
418 410 7:0 / /snap/core/1 ro,nodev,relatime - squashfs /dev/loop0 ro
419 410 0:50 / /mnt/nfs ro,relatime - nfs4 files:/export rw,vers=4.2,hard
420 419 254:48 / /mnt/nfs/scratch ro,relatime - ext4 /dev/vdd rw
421 410 254:64 / /mnt/hidden ro,relatime - ext4 /dev/vde rw
422 421 0:51 / /mnt/hidden ro,relatime - fuse.sshfs a@files: rw,user_id=0
423 410 0:52 / /mnt/auto ro,relatime - autofs systemd-1 rw,fd=45
424 423 254:80 / /mnt/auto ro,relatime - ext4 /dev/vdf rw
425 410 0:53 /@data /data ro,relatime - btrfs /dev/vdg rw,subvol=/@data
truncated
)"),
            (Points{"/", "/mnt/auto", "/srv/my data", "/data", "/run"}));
}

TEST_CASE("many memory file systems do not crowd out a disk") {
  std::string mounts;
  for (int i = 0; i < 200; ++i) mounts += fmt::format("1 1 0:{0} / /run/{0} rw - tmpfs tmpfs rw\n", i);
  const Points points = local_mount_points(mounts + "1 1 8:1 / /var/lib/database rw - ext4 /dev/sda1 rw\n");
  REQUIRE_EQ(points.size(), kMountsMax);
  EXPECT_EQ(points[0], "/var/lib/database");
}

}  // namespace mesh::agent::resources::kernel_files_test
