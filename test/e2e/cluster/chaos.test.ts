import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t, { type Test } from "tap";
import { checkRegister, type Operation } from "../../../sim/raft/linearizability.ts";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { type Random, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { freshSeed, isLong } from "../../tier.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/**
 * Checks that the API is linearizable while three real daemons are killed, frozen and partitioned.
 * Each register is the replica count of an unschedulable service. `--long` runs for minutes.
 */

const skip = testHostsUnavailable() ?? false;
const seconds = isLong ? 300 : 30;
const numbers = [1, 2, 3];
/** More registers keep each history short enough to check. */
const registers = Array.from({ length: 12 }, (_, number) => `register-${number}`);
const clients = 6;
const requestTimeoutMs = 8_000;

const manifest = `name: chaos
services:
${registers
  .map(
    (name) => `  ${name}:
    image: /bin/true
    deploy: { replicas: 0, placement: { constraints: ["node.labels.nowhere == yes"] } }
`,
  )
  .join("")}`;

class Registers {
  readonly histories = new Map<string, Operation[]>(registers.map((name) => [name, []]));
  readonly #written = new Map<string, number>();
  readonly #apis: readonly ApiClient[];
  failed = 0;

  constructor(hosts: TestHosts) {
    this.#apis = numbers.map((number) =>
      createApiClient(socketTransport(join(hosts.dataPath(number), "data/skein.sock"))),
    );
  }

  get completed(): number {
    return [...this.histories.values()].flat().filter(({ end }) => end !== undefined).length;
  }

  async act(random: Random): Promise<void> {
    const api = this.#apis[randomBelow(random, this.#apis.length)];
    const name = registers[randomBelow(random, registers.length)] ?? "a";
    if (api === undefined) return;
    const signal = AbortSignal.timeout(requestTimeoutMs);
    try {
      if (random.next() < 0.5) await this.#write(api, name, signal);
      else await this.#read(api, name, signal);
    } catch {
      this.failed += 1;
      // Back off after a failure.
      await sleep(50);
    }
  }

  /** A failed write may have taken effect, or may still do so. */
  async #write(api: ApiClient, name: string, signal: AbortSignal): Promise<void> {
    const value = (this.#written.get(name) ?? 0) + 1;
    this.#written.set(name, value);
    const begin = performance.now();
    const record = (end: number | undefined) =>
      this.histories.get(name)?.push({ kind: "write", value, begin, end });
    try {
      const params = { namespace: "chaos", name };
      await api.call("scaleService", { params, body: { replicas: value }, signal });
    } catch (error) {
      record(undefined);
      throw error;
    }
    record(performance.now());
  }

  /** A backup that a quorum confirmed is a linearizable read. */
  async #read(api: ApiClient, name: string, signal: AbortSignal): Promise<void> {
    const begin = performance.now();
    const { services, isConfirmed } = await api.call("backup", { signal });
    const end = performance.now();
    if (!isConfirmed) return;
    const mode = services.find((service) => service.name === name)?.mode;
    if (mode?.kind !== "replicated") return;
    this.histories.get(name)?.push({ kind: "read", value: mode.replicas, begin, end });
  }
}

/** Injects one fault at a time until stopped. All are healed when it resolves. */
async function injectFaults(
  t: Test,
  options: {
    readonly hosts: TestHosts;
    readonly watch: ClusterObserver;
    readonly random: Random;
    readonly stop: AbortSignal;
    readonly daemonFlags: readonly string[];
  },
): Promise<number> {
  const { hosts, watch, random, stop, daemonFlags } = options;
  let faults = 0;
  while (!stop.aborted) {
    const any = numbers[randomBelow(random, numbers.length)] ?? 1;
    const leader = random.next() < 0.5 ? await watch.leader(any) : 0;
    const victim = leader === 0 ? any : leader;
    const fault = ["kill", "freeze", "cut"][randomBelow(random, 3)];
    const durationMs = 1_000 + random.next() * 4_000;
    t.comment(
      `${fault} m${victim}${leader === victim ? ", the leader," : ""} for ${Math.round(durationMs)} ms`,
    );
    if (fault === "kill") await hosts.signalDaemon(victim, "SIGKILL");
    else if (fault === "freeze") hosts.freezeDaemon(victim, "SIGSTOP");
    else hosts.cut(victim);
    await sleep(durationMs);
    if (fault === "kill") hosts.startDaemon(victim, ...daemonFlags);
    else if (fault === "freeze") hosts.freezeDaemon(victim, "SIGCONT");
    else hosts.heal(victim);
    faults += 1;
    await sleep(1_000 + random.next() * 3_000);
  }
  return faults;
}

t.test(
  "responses are linearizable under faults",
  { skip, timeout: (seconds + 240) * 1_000 },
  async (t) => {
    await using hosts = await TestHosts.start(3);
    const watch = new ClusterObserver(t, hosts, numbers, {
      socketPath: "/var/lib/skein/data/skein.sock",
    });
    const daemonFlags = ["--data-dir=/var/lib/skein/data", "--runtime=process"];
    await watch.startCluster({ flags: daemonFlags });
    const file = join(shortDirectory(t), "compose.yaml");
    writeFileSync(file, manifest);
    const up = await watch.skein(2, "up", "--no-wait", "--no-queue", "-f", file);
    t.equal(up.status, 0, up.stderr);

    const seed = freshSeed();
    t.comment(`seed ${seed} (repeats the faults, but not the host's timing)`);
    const random = seededRandom(seed);
    const stop = new AbortController();
    t.teardown(() => stop.abort());
    const running = new Registers(hosts);
    const work = Array.from({ length: clients }, async () => {
      while (!stop.signal.aborted) await running.act(random);
    });
    const injecting = injectFaults(t, { hosts, watch, random, stop: stop.signal, daemonFlags });
    await sleep(seconds * 1_000);
    // A busy host needs longer for the same number of operations.
    await watch.until("every register was used", 120_000, async () =>
      running.histories.values().every(({ length }) => length > 20),
    );
    stop.abort();
    const faults = await injecting;
    await Promise.all(work);

    const before = running.completed;
    await watch.until("requests succeed again after the last fault", 30_000, async () => {
      await running.act(random);
      return running.completed > before + 10;
    });
    t.comment(
      `${faults} faults, ${running.completed} completed operations, ${running.failed} failed`,
    );
    t.ok(faults > 2, "there were faults");
    for (const [name, history] of running.histories) {
      t.equal(checkRegister(history, { maxStates: 5_000_000 }), "linearizable", `register ${name}`);
    }
  },
);
