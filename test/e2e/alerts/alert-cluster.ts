import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Test } from "tap";
import { capture, DemoNode, skein } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { AlertView, StatusView } from "../../../src/api/contract/index.ts";
import { Mirror } from "../../features/watch/mirror.ts";
import { until } from "../../until.ts";
import { joinCluster, startCluster } from "../process-cluster.ts";

const timeoutMs = 150_000;

/** The alert that a fault should raise. */
export type ExpectedAlert = {
  readonly object: string;
  readonly reason: string;
  readonly severity?: AlertView["severity"];
  readonly cause: RegExp;
  readonly remedy?: RegExp;
  /**
   * The node whose `skein status` is read. Defaults to the last one, which is not the watched one.
   */
  readonly statusNode?: DemoNode;
  /** The start time is not replicated, so it differs between nodes. */
  readonly hasOwnTime?: true;
};

type Settings = {
  readonly runtime?: string;
  readonly flags?: readonly string[];
  /** Environment variables for the daemon only. */
  readonly variables?: readonly string[];
};

/** Real daemons on loopback, with a permanent watch on the first. */
export class AlertCluster implements AsyncDisposable {
  readonly directory: string;
  readonly nodes: DemoNode[] = [];
  /** Every alert that the watch has sent. */
  readonly seenAlerts: AlertView[] = [];
  readonly #mirror = new Mirror();
  readonly #ending = new AbortController();
  readonly #namespaces = new Set<string>();
  readonly #subnet: string;
  #watching: Promise<void> | undefined;

  constructor(directory: string, subnet: string) {
    this.directory = directory;
    this.#subnet = subnet;
  }

  node(number: number): DemoNode {
    const node = this.nodes[number - 1];
    if (node === undefined) throw new Error(`There is no n${number}.`);
    return node;
  }

  async add(settings: Settings = {}): Promise<DemoNode> {
    const members = [...this.nodes];
    const number = this.nodes.length + 1;
    const node = this.#daemon(number, settings);
    this.nodes.push(node);
    if (members.length === 0) await startCluster([node]);
    else await joinCluster(members, [node]);
    this.#watching ??= this.#watch(node);
    await this.until(`the watch shows the capacity of n${number}`, () =>
      this.#mirror.rows("nodes").some(({ name, cpu }) => name === node.name && cpu.capacityMillis),
    );
    return node;
  }

  /** Restarts a daemon with different settings. */
  async restart(number: number, settings: Settings): Promise<void> {
    await this.node(number).stop("SIGTERM");
    const node = this.#daemon(number, settings);
    this.nodes[number - 1] = node;
    await node.start(undefined);
  }

  get mirror(): Pick<Mirror, "rows"> {
    return this.#mirror;
  }

  /** Deploys a project without waiting for the rollout. */
  async up(name: string, services: object, rest: object = {}): Promise<void> {
    this.#namespaces.add(name);
    const file = join(this.directory, `${name}.yaml`);
    writeFileSync(file, JSON.stringify({ name, services, ...rest }));
    await this.run(`skein up --no-wait -f ${file}`);
  }

  /**
   * Runs a shell command outside any project directory. Throws unless it exits with one of
   * `statuses`.
   */
  async run(line: string, { on = this.node(1), statuses = [0] } = {}): Promise<string> {
    const folder = join(this.directory, "elsewhere");
    mkdirSync(folder, { recursive: true });
    const script = `cd ${folder}; ${line}`;
    const env = { SKEIN_HOST: on.socketPath, PATH: `${dirname(skein)}:${process.env["PATH"]}` };
    const { status, stdout, stderr } = await capture("sh", ["-c", script], { env });
    if (statuses.includes(status)) return stdout;
    throw new Error(`\`${line}\` exited with ${status}: ${stdout}${stderr}`);
  }

  /** Runs the command of an alert action. With `input`, it runs on a terminal. */
  async runAction({ actions }: AlertView, label: RegExp, input?: string): Promise<void> {
    const action = actions.find((each) => label.test(each.label));
    if (action === undefined) throw new Error(`no ${label} among ${JSON.stringify(actions)}`);
    // The test user has access to the engine.
    const command = action.command.replace(/^sudo /, "");
    await this.run(input ? `echo ${input} | script -qec '${command}' /dev/null` : command);
  }

  /** Runs the alert's doctor action, which must report the same problem. */
  async expectDoctorFinding(t: Test, { actions }: AlertView, finding: RegExp): Promise<void> {
    const { command = "false" } = actions.find(({ kind }) => kind === "doctor") ?? {};
    t.match(await this.run(command, { statuses: [0, 1] }), finding);
  }

  async waitUntilServing(id: string, count = 1): Promise<void> {
    await this.until(`${count} tasks of ${id} are serving`, () =>
      this.#mirror
        .rows("services")
        .some((row) => row.id === id && row.updated === count && row.running === count),
    );
  }

  /** Waits for the alert in the watch and in `skein status`, then runs its read-only actions. */
  async expectAlert(t: Test, expected: ExpectedAlert): Promise<AlertView> {
    const { object, cause, remedy = /./, statusNode = this.node(this.nodes.length) } = expected;
    const alert = await this.until(
      `the watch and status have an alert for ${object} matching ${cause}`,
      async () => {
        const found = this.#find(expected).find((each) => cause.test(each.cause));
        if (found === undefined) return undefined;
        const other = (await statusNode.get<StatusView>("/v1/status"))?.attention ?? [];
        const agrees = other.some(
          ({ id, since }) => id === found.id && (expected.hasOwnTime || since === found.since),
        );
        if (!agrees) return undefined;
        const text = await this.run("skein status", { on: statusNode });
        // The text may have changed meanwhile, as when a task is retried on another node.
        return this.seenAlerts.slice(this.seenAlerts.lastIndexOf(found)).find((each) => {
          const lines = [each.cause, each.remedy, ...each.actions.map(({ command }) => command)];
          const matches = each.id === found.id && cause.test(each.cause);
          return matches && lines.every((line) => text.includes(line));
        });
      },
    );
    t.comment(`${alert.cause} ${alert.remedy} [${alert.actions.map(({ label }) => label)}]`);
    t.equal(alert.severity, expected.severity ?? "broken");
    t.match(alert.remedy, remedy);
    for (const { kind, command } of alert.actions) {
      if (kind === "why" || kind === "logs") await this.run(command);
    }
    return alert;
  }

  async expectCleared(t: Test, alert: Pick<AlertView, "object" | "reason">): Promise<void> {
    await this.until(`the alert for ${alert.object} clears`, () => this.#find(alert).length === 0);
    t.pass("the alert clears");
  }

  /** After a timeout, the error also has the alerts that the watch shows. */
  until<Value>(what: string, check: () => Value | Promise<Value>) {
    const describe = () => {
      const shown = this.#mirror.rows("attention").map(({ id, cause }) => `${id}: ${cause}`);
      return `The watch shows:\n${shown.join("\n")}`;
    };
    return until(what, check, { timeoutMs, describe });
  }

  /** Removes the deployed projects, and waits for their tasks to stop. */
  async clear(): Promise<void> {
    const client = createApiClient(socketTransport(this.node(1).socketPath));
    const { signal } = this.#ending;
    for (const namespace of this.#namespaces) {
      await client.call("removeNamespace", { params: { namespace }, signal });
    }
    this.#namespaces.clear();
    await this.until("no task is left", () =>
      this.#mirror.rows("tasks").every(({ status }) => status === "unknown"),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      await this.clear();
    } finally {
      this.#ending.abort();
      await this.#watching;
      await Promise.all(this.nodes.map((node) => node.remove()));
    }
  }

  #daemon(number: number, { runtime = "process", flags = [], variables = [] }: Settings): DemoNode {
    return new DemoNode({
      name: `n${number}`,
      address: `${this.#subnet}.${number}`,
      directory: this.directory,
      runtime,
      flags: ["--timing=lan", "--names=off", ...flags],
      program: ["env", ...variables, skein],
    });
  }

  #find({ object, reason }: Pick<AlertView, "object" | "reason">): readonly AlertView[] {
    return this.#mirror
      .rows("attention")
      .filter((each) => each.object === object && each.reason === reason);
  }

  /** Reconnects after a daemon restart. */
  async #watch({ socketPath }: DemoNode): Promise<void> {
    const client = createApiClient(socketTransport(socketPath));
    const { signal } = this.#ending;
    while (!signal.aborted) {
      try {
        const query = { after: this.#mirror.index };
        for await (const document of client.stream("watch", { query, signal })) {
          this.#mirror.apply(document);
          this.seenAlerts.push(...(document.attention?.put ?? []));
        }
      } catch {
        await sleep(100);
      }
    }
  }
}

/** A process-runtime service that runs a shell command. */
export function program(line: string, rest: object = {}): object {
  const command = ["-c", line.replaceAll("$", "$$$$")];
  return { image: "/bin/sh", command, stop_grace_period: "1s", ...rest };
}

export const sleepCommand = "exec sleep 3600";
