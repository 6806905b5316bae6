// One node on a current host: cgroup v2, AppArmor, logind, and a real shutdown.

import { join } from "node:path";
import t from "tap";
import { buildDebianPackage } from "../../../scripts/debian-package.ts";
import { vmUnavailable } from "../../../scripts/vm/image.ts";
import { shellQuote } from "../../../src/lib/index.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";
import { build, ownVersion, pack } from "../upgrade/packages.ts";
import { VirtualMachine } from "./virtual-machine.ts";

const skip = notLong ?? vmUnavailable() ?? testHostsUnavailable() ?? false;
const timeout = 1_800_000;
t.setTimeout(timeout);

const importImage = `mkdir -p image/bin image/tmp; cp /bin/busybox image/bin
  chroot image /bin/busybox --install -s /bin; tar -C image -c . | docker import - busybox:test`;
const fetchPage = "curl -fsS -m 10 localhost:8080";
const fetchMetrics = "curl -fsS --unix-socket /run/skein/skein.sock localhost/metrics";
const tokenPath = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/** Uses the engine's CLI, which starts faster under emulation. */
function inside(service: string, script: string): string {
  const container = `docker ps -f label=skein.service=shop/${service} --format {{.Names}} | grep -v POD`;
  return `docker exec $(${container}) sh -ec ${shellQuote(script)}`;
}

/** Starts a unit that, when stopped, writes to NAME.log what is left of containers and pools. */
function recordAtShutdown(name: string, ordering: string): string {
  // The delay lets systemd stop whatever is not ordered after this unit.
  const script = `sleep 5
    echo containers=$(docker ps -q | wc -l) pools=$(grep -c 'skein-pools.* btrfs' /proc/mounts) >/root/${name}.log`;
  return `echo ${shellQuote(script)} >${name}.sh
    systemd-run --remain-after-exit ${ordering} -p 'ExecStop=/bin/sh /root/${name}.sh' true`;
}

t.test("a node on Debian 13", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  const tarball = pack(await build(join(directory, "build")), ownVersion);
  const deb = buildDebianPackage(tarball, "amd64", directory);
  const hosts = await TestHosts.start(0);
  t.teardown(() => hosts[Symbol.asyncDispose]());
  const vm = await VirtualMachine.boot(t, hosts);
  await vm.copy(deb, join(import.meta.dirname, "shop"));
  await vm.must(
    `${importImage}; dpkg --install skein_*.deb; skein install --issuer local --image-update-check off`,
  );
  await vm.must(
    "cd shop; PASSWORD=hunter2 skein up --no-wait; skein up --no-wait -n shop -f pod.yaml",
  );
  for (const service of ["web", "db", "app"]) await vm.eventually(inside(service, "true"));

  await t.test("containers run under cgroup v2 and AppArmor, with their limits", async (t) => {
    t.equal(await vm.must("docker info -f '{{.CgroupDriver}} {{.CgroupVersion}}'"), "systemd 2");
    const read = (path: string) => vm.must(inside("web", `cat ${path}`));
    t.equal(await read("/proc/1/attr/current"), "docker-default (enforce)");
    t.equal(await read("/sys/fs/cgroup/memory.max"), String(32 * 2 ** 20));
    t.equal(await read("/sys/fs/cgroup/cpu.max"), "25000 100000");
  });

  await t.test("a service is reached by its port, and by name from a task and a pod", async (t) => {
    t.equal(await vm.eventually(fetchPage), "hello");
    for (const client of ["db", "app"])
      t.equal(await vm.eventually(inside(client, "wget -qO- web")), "hello", client);
  });

  await t.test("metrics show usage and throttling", async (t) => {
    await vm.must(inside("web", "timeout 2 yes >/dev/null || true"));
    const read = async (name: string) => {
      const sample = `^skein_task_${name}{.*service="web".*} .*[1-9]`;
      return Number((await vm.eventually(`${fetchMetrics} | grep '${sample}'`)).split(" ").at(-1));
    };
    t.ok((await read("cpu_seconds_total")) > 0);
    t.ok((await read("cpu_throttled_seconds_total")) > 0);
    t.ok((await read("memory_working_set_bytes")) < (await read("memory_limit_bytes")));
  });

  await t.test("an OOM kill is reported with the limit", async (t) => {
    await t.rejects(
      vm.must(inside("web", "dd if=/dev/zero of=/dev/null bs=99M count=1")),
      /status 137/,
    );
    t.match(await vm.eventually("skein events -n shop | grep OOMKilled"), /web.*32 ?M/);
    t.equal(await vm.eventually(fetchPage), "hello");
  });

  await t.test("only Skein's own processes are shielded from the OOM killer", async (t) => {
    for (const role of ["daemon", "proxy", "fence-watchdog"])
      t.equal(
        await vm.must(`cat /proc/$(pgrep -of 'main[.]mjs ${role}')/oom_score_adj`),
        "-500",
        role,
      );
    t.equal(await vm.must(inside("db", "cat /proc/1/oom_score_adj")), "0");
    // The daemon runs btrfs for a snapshot, and finds this wrapper first.
    const wrapper =
      '#!/bin/sh\ncat /proc/self/oom_score_adj >>/run/scores; exec /usr/bin/btrfs "$@"';
    await vm.must(`echo '${wrapper}' >btrfs; install btrfs /usr/local/bin
      skein volume snapshot shop_data; rm /usr/local/bin/btrfs`);
    t.equal(await vm.must("sort -u /run/scores"), "0");
  });

  await t.test("a logout of uid 1000 leaves the files that tasks have as that uid", async (t) => {
    // A file that was deleted and written again would have another inode.
    const stat = "stat -Lc 'uid %u links %h inode %i'";
    const statFiles = `${inside("app", `${stat} ${tokenPath} /memory/password`)}
      ${inside("web", `${stat} /run/secrets/password`)}`;
    const before = await vm.must(statFiles);
    t.match(before, /^(uid 1000 links 1 inode \d+\n?){3}$/);
    await vm.must("touch /dev/shm/canary", "ann");
    await vm.eventually("[ ! -e /dev/shm/canary ]");
    await vm.must("systemd-tmpfiles --clean");
    t.equal(await vm.must(statFiles), before);
  });

  await t.test("a reboot stops containers cleanly, and data and services return", async (t) => {
    t.match(await vm.must(inside("db", "echo kept >/data/row; grep /data /proc/mounts")), /btrfs/);
    // Units stop in the reverse of their order, so these two enclose Skein's planned stop.
    await vm.must(recordAtShutdown("before", "-p After=skein-shutdown.service"));
    await vm.must(
      recordAtShutdown("after", "-p Before=skein-shutdown.service -p After=skein.service"),
    );
    await vm.reboot();
    t.equal(await vm.must("cat before.log"), "containers=4 pools=1");
    t.equal(await vm.must("cat after.log"), "containers=0 pools=1");
    t.equal(await vm.eventually(fetchPage), "hello");
    t.equal(await vm.eventually(inside("db", "cat /data/row")), "kept");
    t.equal(await vm.must(inside("db", "cat /data/stops")), "clean");
    t.equal(await vm.eventually(inside("app", "wget -qO- web")), "hello");
    t.equal(await vm.must(inside("app", `test -s ${tokenPath}; cat /memory/password`)), "hunter2");
    t.equal(await vm.must(inside("web", "cat /run/secrets/password")), "hunter2");
  });
});
