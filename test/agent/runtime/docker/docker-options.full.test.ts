import { execFileSync } from "node:child_process";
import t from "tap";
import { selectedEngine } from "../../../../scripts/engines/engines.ts";
import { ownerName } from "../../../../scripts/leftovers/owner.ts";
import { buildCreateOptions } from "../../../../src/agent/runtime/io/docker/containers/docker-create.ts";
import { openDockerRuntime } from "../../../../src/agent/runtime/io/docker/docker-runtime.ts";
import { requiredLogLimits } from "../../../../src/agent/runtime/io/docker/streams/docker-log-limits.ts";
import { parseManifest } from "../../../../src/compose/parse-manifest.ts";
import { containerKeys } from "../../../../src/compose/schema/container-keys.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import { collect, containerRequest, contractOwner } from "../container-runtime.contract.ts";
import { docker, testImage, whyNoDocker } from "../docker-fixture.ts";

/**
 * Checks each manifest key's effect inside a container on a real engine. For features that the
 * kernel may lack, it checks the engine's recorded configuration.
 */

type Case = {
  readonly key: string;
  /** The YAML lines of the service. */
  readonly lines: string;
  /** A command to run in the container. */
  readonly inside?: string;
  /** A `docker inspect --format` template, for effects that are not visible inside. */
  readonly inspect?: string;
  readonly output: RegExp;
};

const cases: readonly Case[] = [
  {
    key: "cgroup",
    lines: "cgroup: host",
    inspect: "{{.HostConfig.CgroupnsMode}}",
    output: /^host$/,
  },
  {
    key: "cgroup_parent",
    lines: `cgroup_parent: /${ownerName}`,
    inspect: "{{.HostConfig.CgroupParent}}",
    output: new RegExp(`^/${ownerName}$`),
  },
  {
    key: "cpu_period",
    lines: "cpu_period: 50000",
    inspect: "{{.HostConfig.CpuPeriod}}",
    output: /^50000$/,
  },
  {
    key: "cpu_quota",
    lines: "cpu_quota: 25000",
    inspect: "{{.HostConfig.CpuQuota}}",
    output: /^25000$/,
  },
  {
    key: "cpu_shares",
    lines: "cpu_shares: 512",
    inspect: "{{.HostConfig.CpuShares}}",
    output: /^512$/,
  },
  {
    key: "cpuset",
    lines: 'cpuset: "0"',
    inside: "grep Cpus_allowed_list /proc/self/status",
    output: /\t0$/,
  },
  {
    key: "devices",
    lines: "devices: [/dev/zero:/dev/other:r]",
    inside: "head -c 3 /dev/other | wc -c",
    output: /^3$/,
  },
  {
    key: "device_cgroup_rules",
    lines: 'device_cgroup_rules: ["c 60:3 mr"]\ncap_add: [MKNOD]',
    // No driver has this number. Without the rule, the error is "Operation not permitted".
    inside: "mknod /dev/unused c 60 3; cat /dev/unused 2>&1 || true",
    output: /No such device/,
  },
  {
    key: "dns",
    lines: "dns: [192.0.2.1]",
    inside: "cat /etc/resolv.conf",
    output: /nameserver 192\.0\.2\.1/,
  },
  {
    key: "dns_opt",
    lines: 'dns_opt: ["ndots:3"]',
    inside: "cat /etc/resolv.conf",
    output: /options ndots:3/,
  },
  {
    key: "dns_search",
    lines: "dns_search: shop.example",
    inside: "cat /etc/resolv.conf",
    output: /search shop\.example/,
  },
  {
    key: "domainname",
    lines: "domainname: shop.example",
    inside: "cat /proc/sys/kernel/domainname",
    output: /^shop\.example$/,
  },
  {
    key: "extra_hosts",
    lines: 'extra_hosts: ["db=192.0.2.9", "db:2001:db8::1"]',
    inside: "cat /etc/hosts",
    output: /192\.0\.2\.9\tdb\n2001:db8::1\tdb/,
  },
  { key: "group_add", lines: 'group_add: ["4242"]', inside: "id -G", output: /\b4242\b/ },
  {
    key: "ipc",
    lines: "ipc: shareable",
    inspect: "{{.HostConfig.IpcMode}}",
    output: /^shareable$/,
  },
  {
    key: "logging",
    lines: 'logging: {driver: local, options: {max-size: "2m"}}',
    inspect: "{{.HostConfig.LogConfig}}",
    output: /^\{local map\[max-size:2m\]\}$/,
  },
  {
    key: "mem_swappiness",
    lines: "mem_swappiness: 0",
    inspect: "{{.HostConfig.MemorySwappiness}}",
    output: /^(0|<nil>)$/,
  },
  {
    key: "memswap_limit",
    lines: "mem_limit: 16m\nmemswap_limit: 32m",
    inspect: "{{.HostConfig.MemorySwap}}",
    output: /^33554432$/,
  },
  {
    key: "oom_score_adj",
    lines: "oom_score_adj: 500",
    inside: "cat /proc/self/oom_score_adj",
    output: /^500$/,
  },
  { key: "pid", lines: "pid: host", inspect: "{{.HostConfig.PidMode}}", output: /^host$/ },
  {
    key: "pids_limit",
    lines: "pids_limit: 77",
    inspect: "{{.HostConfig.PidsLimit}}",
    output: /^77$/,
  },
  { key: "runtime", lines: "runtime: runc", inspect: "{{.HostConfig.Runtime}}", output: /^runc$/ },
  {
    key: "security_opt",
    lines: 'security_opt: ["no-new-privileges:true"]',
    inside: "grep NoNewPrivs /proc/self/status",
    output: /\t1$/,
  },
  {
    key: "shm_size",
    lines: "shm_size: 12m",
    inside: "df -k /dev/shm | tail -1",
    output: /\b12288\b/,
  },
  {
    key: "stdin_open",
    lines: "stdin_open: true",
    inspect: "{{.Config.OpenStdin}}",
    output: /^true$/,
  },
  {
    key: "sysctls",
    lines: "sysctls: {net.ipv4.ip_unprivileged_port_start: 81}",
    inside: "cat /proc/sys/net/ipv4/ip_unprivileged_port_start",
    output: /^81$/,
  },
  { key: "tty", lines: "tty: true", inspect: "{{.Config.Tty}}", output: /^true$/ },
  {
    key: "ulimits",
    lines: "ulimits: {nofile: {soft: 333, hard: 444}}",
    // Read the init process's limits: runc sometimes gives an exec process the hard limit as its
    // soft limit.
    inside: "grep 'open files' /proc/1/limits",
    output: /\b333 +444\b/,
  },
  { key: "umask", lines: "umask: 027", inside: "grep Umask /proc/1/status", output: /\t0027$/ },
  {
    key: "userns_mode",
    lines: "userns_mode: host",
    inspect: "{{.HostConfig.UsernsMode}}",
    output: selectedEngine === "podman" ? /^$/ : /^host$/,
  },
  { key: "uts", lines: "uts: host", inspect: "{{.HostConfig.UTSMode}}", output: /^host$/ },
  {
    key: "tmpfs",
    lines: 'tmpfs: ["/run:size=3m,mode=0750"]',
    inside: "df -k /run | tail -1; stat -c %a /run",
    output: /\b3072\b[\s\S]*\n750$/,
  },
  {
    key: "volumes.tmpfs",
    lines: "volumes: [{type: tmpfs, target: /t, tmpfs: {size: 5m}}]",
    inside: "df -k /t | tail -1; stat -c %a /t",
    output: /\b5120\b.*\n1777$/,
  },
  {
    key: "volumes.bind",
    lines: "volumes: [{type: bind, source: /tmp, target: /t, bind: {propagation: private}}]",
    inspect: "{{(index .Mounts 0).Propagation}}",
    output: /^private$/,
  },
  {
    key: "volumes.nocopy",
    lines: "volumes: [{type: volume, target: /bin2, volume: {nocopy: true}}]",
    inspect: "{{(index .HostConfig.Mounts 0).VolumeOptions.NoCopy}}",
    output: /^true$/,
  },
  {
    key: "deploy.resources.limits.pids",
    lines: "deploy: {resources: {limits: {pids: 55}}}",
    inspect: "{{.HostConfig.PidsLimit}}",
    output: /^55$/,
  },
];

/** Features that the kernel may lack. Only the create request is checked. */
const onlyTranslated: readonly {
  readonly key: string;
  readonly lines: string;
  readonly hostConfig: object;
}[] = [
  {
    key: "blkio_config",
    lines:
      "blkio_config: {weight: 300, weight_device: [{path: /dev/sda, weight: 400}], device_read_bps: [{path: /dev/sda, rate: 12mb}], device_write_iops: [{path: /dev/sda, rate: 30}]}",
    hostConfig: {
      BlkioWeight: 300,
      BlkioWeightDevice: [{ Path: "/dev/sda", Weight: 400 }],
      BlkioDeviceReadBps: [{ Path: "/dev/sda", Rate: 12 * 2 ** 20 }],
      BlkioDeviceWriteIOps: [{ Path: "/dev/sda", Rate: 30 }],
    },
  },
  {
    key: "cpu_rt_period",
    lines: "cpu_rt_period: 100000",
    hostConfig: { CpuRealtimePeriod: 100_000 },
  },
  {
    key: "cpu_rt_runtime",
    lines: "cpu_rt_runtime: 95000",
    hostConfig: { CpuRealtimeRuntime: 95_000 },
  },
  {
    key: "oom_kill_disable",
    lines: "oom_kill_disable: true",
    hostConfig: { OomKillDisable: true },
  },
  { key: "privileged", lines: "privileged: true", hostConfig: { Privileged: true } },
  {
    key: "storage_opt",
    lines: "storage_opt: {size: 1G}",
    hostConfig: { StorageOpt: { size: "1G" } },
  },
];

function parseTemplate(lines: string) {
  const indented = lines.split("\n").map((line) => `    ${line}`);
  const text = ["services:", "  web:", `    image: ${testImage}`, ...indented].join("\n");
  const parsed = parseManifest({ files: [{ name: "c.yaml", text }], environment: {} });
  if (parsed.kind === "invalid") {
    throw new Error(parsed.problems.map(({ message }) => message).join("\n"));
  }
  const template = parsed.manifest.services[0]?.template;
  if (template === undefined) throw new Error("There is no service.");
  return template;
}

t.test("every engine key has a test case", async (t) => {
  const tried = [...cases.map(({ key }) => key), ...onlyTranslated.map(({ key }) => key)];
  t.strictSame(
    Object.keys(containerKeys).filter((key) => !tried.includes(key)),
    [],
  );
});

const nodeSettings = { ...contractOwner, network: "bridge", hostAddress: "" };

t.test("kernel-dependent keys are passed to the engine", async (t) => {
  for (const { key, lines, hostConfig } of onlyTranslated) {
    const options = buildCreateOptions(containerRequest(parseTemplate(lines)), nodeSettings);
    t.match(options.HostConfig, hostConfig, key);
  }
});

const isPodman = selectedEngine === "podman";
const refusedKeys = isPodman ? ["domainname", "logging", "runtime", "volumes.nocopy"] : [];
const skip = (await whyNoDocker()) ?? false;

t.test("on a real engine", { skip, timeout: 180_000 }, async (t) => {
  const runtime = await openDockerRuntime({
    ...contractOwner,
    dataDir: t.testdir(),
    logger: silentLogger,
    clock: systemClock,
  });
  const signal = AbortSignal.timeout(170_000);
  t.teardown(async () => await runtime[Symbol.asyncDispose]());

  t.test("a daemon's first containers get log limits even when started concurrently", async (t) => {
    const options = { ...contractOwner, logger: silentLogger, clock: systemClock };
    await using fresh = await openDockerRuntime(options);
    const template = { ...parseTemplate("logging: {driver: json-file}"), entrypoint: ["true"] };
    const limitOf = async () => {
      const id = await fresh.run(containerRequest(template), { signal });
      t.teardown(async () => await runtime.remove(id, { signal }));
      if (!isPodman)
        return await docker(
          "inspect",
          "-f",
          '{{index .HostConfig.LogConfig.Config "max-size"}}',
          id,
        );
      const size = execFileSync("podman", ["inspect", "-f", "{{.HostConfig.LogConfig.Size}}", id], {
        stdio: "pipe",
      });
      return /^[1-9].*/.exec(String(size))?.[0] ?? "";
    };
    for (const limit of await Promise.all([1, 2, 3, 4].map(limitOf))) t.not(limit, "");
  });

  for (const { key, lines, inside, inspect, output } of cases) {
    t.test(`${key} takes effect`, async (t) => {
      const template = { ...parseTemplate(lines), entrypoint: ["sleep"], command: ["100"] };
      if (refusedKeys.includes(key)) {
        await t.rejects(
          runtime.run(containerRequest(template), { signal }),
          /Podman, which does not support/,
        );
        return;
      }
      const id = await runtime.run(containerRequest(template), { signal });
      t.teardown(async () => await runtime.remove(id, { signal }));
      const found =
        inside === undefined
          ? await docker("inspect", "--format", inspect ?? "", id)
          : await docker("exec", id, "sh", "-c", inside);
      t.match(found, output);
    });
  }

  t.test("a container is confined by default, and can be restricted or relaxed", async (t) => {
    const script =
      "grep -E '^(Uid|CapEff|NoNewPrivs|Seccomp):' /proc/self/status; touch /x && echo writes";
    const inspectSecurity = async (lines: string) => {
      const template = { ...parseTemplate(lines), entrypoint: ["sleep"], command: ["100"] };
      const id = await runtime.run(containerRequest(template), { signal });
      t.teardown(async () => await runtime.remove(id, { signal }));
      const output = await docker("exec", id, "sh", "-c", `(${script}) 2>/dev/null; true`);
      const field = (name: string) => new RegExp(`^${name}:\\s+(\\w+)`, "m").exec(output)?.[1];
      return {
        uid: field("Uid"),
        capabilities: BigInt(`0x${field("CapEff")}`),
        seccomp: field("Seccomp"),
        noNewPrivileges: field("NoNewPrivs"),
        writes: output.includes("writes"),
      };
    };
    const standard = await inspectSecurity("tty: false");
    const strict = await inspectSecurity(
      'user: "1000"\nread_only: true\ncap_drop: [ALL]\nsecurity_opt: ["no-new-privileges:true"]',
    );
    const loose = await inspectSecurity(
      'cap_add: [SYS_PTRACE]\nsecurity_opt: ["seccomp:unconfined"]',
    );
    t.match(standard, { seccomp: "2", writes: true });
    t.ok(standard.capabilities < loose.capabilities, "root's capabilities are reduced by default");
    t.strictSame(strict, {
      ...{ uid: "1000", capabilities: 0n, seccomp: "2", noNewPrivileges: "1", writes: false },
    });
    t.match(loose, { uid: "0", seccomp: "0" });
  });

  t.test("a TTY container's log is read line by line", async (t) => {
    const template = {
      ...parseTemplate("tty: true"),
      entrypoint: ["sh", "-c"],
      command: ["tty; echo two; printf three"],
    };
    const id = await runtime.run(containerRequest(template), { signal });
    t.teardown(async () => await runtime.remove(id, { signal }));
    await docker("wait", id);
    const lines = await collect(runtime.logs(id, { follow: false, signal }));
    t.strictSame(
      lines.map(({ text }) => text),
      ["/dev/pts/0", "two", "three"],
    );
    t.ok(lines.every(({ timeMs }) => timeMs > 0));
  });
});

t.test("logs get default limits if neither the manifest nor the engine sets any", async (t) => {
  const file = { Type: "json-file", Config: {} };
  const limits = requiredLogLimits(file);
  t.strictSame(Object.keys(limits).sort(), ["max-file", "max-size"]);
  t.strictSame(
    requiredLogLimits({ ...file, Config: { "max-size": "1g" } }),
    {},
    "the engine's limit is kept",
  );
  t.strictSame(requiredLogLimits({ Type: "journald", Config: {} }), {});
  const logOf = (lines: string) =>
    buildCreateOptions(containerRequest(parseTemplate(lines)), nodeSettings, { logLimits: limits })
      .HostConfig?.LogConfig;
  t.strictSame(logOf(""), { Type: "json-file", Config: limits });
  const explicit = logOf('logging: {options: {max-size: "1g", tag: web}}');
  t.strictSame(explicit?.Config, { ...limits, "max-size": "1g", tag: "web" });
  t.equal(logOf("logging: {driver: none}")?.Type, "none");
});
