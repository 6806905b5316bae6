import type { Test } from "tap";
import { until } from "../../until.ts";
import { numbers, type ProbeCluster } from "../discovery/cluster.ts";
import type { ClusteredApplication, Member } from "./clustered.ts";

/** Erlang takes up to 75 s to notice a silent peer, and a broker may take as long to start. */
const timeoutMs = 180_000;
const pollMs = 2_000;

/** A deployed application that forms its own cluster. Its methods retry, as clients would. */
export class ClusteredStack {
  readonly name: string;
  readonly #application: ClusteredApplication;
  readonly #cluster: ProbeCluster;

  constructor(cluster: ProbeCluster, application: ClusteredApplication) {
    this.name = application.name;
    this.#application = application;
    this.#cluster = cluster;
  }

  /** Lists the containers on the hosts that have power. They run programs without Skein's help. */
  async listMembers(): Promise<readonly Member[]> {
    const tasks = await this.#cluster.watch.tasks(this.#findPoweredHost());
    const members = tasks
      .filter(({ namespace }) => namespace === this.name)
      .map(({ service, node, containerId }): Member => {
        const host = Number(node.slice(1));
        const exec = ["docker", "exec", containerId ?? "not-created"];
        return { service, host, run: (...argv) => this.#cluster.run(host, ...exec, ...argv) };
      });
    if (members.length === 0) throw new Error(`${this.name} has no tasks`);
    return members.filter(({ host }) => this.#cluster.hosts.isPoweredOn(host));
  }

  /** Lists the members that hold data. */
  async listServers(): Promise<readonly Member[]> {
    const members = await this.listMembers();
    return members.filter(({ service }) => this.#application.servers.includes(service));
  }

  async expectWhole(t: Test): Promise<void> {
    await this.#retry("each member sees all others", async () => {
      for (const member of await this.listMembers()) await this.#application.assertWhole(member);
    });
    t.pass(`${this.name}: each member sees all others`);
  }

  /** Waits until exactly one server leads. */
  async findLeader(): Promise<Member> {
    return await this.#retry("one server leads", () => this.#requireLeader());
  }

  async moveLeaderTo(host: number): Promise<void> {
    await this.#retry(`the server on m${host} leads`, async () => {
      const leader = await this.#requireLeader();
      if (leader.host === host) return;
      const successor = (await this.listServers()).find((server) => server.host === host);
      if (successor !== undefined) await this.#application.moveLeader?.(leader, successor);
      throw new Error(`${leader.service} on m${leader.host} leads`);
    });
  }

  async write(value: string): Promise<void> {
    const [server] = await this.listServers();
    if (server === undefined) throw new Error(`${this.name} has no server`);
    await this.#retry(`"${value}" is written`, () => this.#application.write(server, value));
  }

  /** Waits until each server returns all these values. */
  async expectValues(t: Test, values: readonly string[]): Promise<void> {
    await this.#retry("each server has all values", async () => {
      for (const server of await this.listServers()) {
        const stored = await this.#application.read(server);
        const missing = values.filter((value) => !stored.includes(value));
        if (missing.length > 0) throw new Error(`${server.service} lacks ${missing.join(", ")}`);
      }
    });
    t.pass(`${this.name}: each server has ${values.join(", ")}`);
  }

  async #requireLeader(): Promise<Member> {
    const leaders: Member[] = [];
    for (const server of await this.listServers()) {
      if (await this.#application.isLeader(server)) leaders.push(server);
    }
    const [leader, ...others] = leaders;
    if (leader === undefined || others.length > 0) throw new Error(`${leaders.length} leaders`);
    return leader;
  }

  #findPoweredHost(): number {
    const host = numbers.find((number) => this.#cluster.hosts.isPoweredOn(number));
    if (host === undefined) throw new Error("all hosts are off");
    return host;
  }

  async #describe(): Promise<string> {
    const { hosts } = this.#cluster;
    const skein = (...args: readonly string[]) =>
      hosts.skein(this.#findPoweredHost(), ...args, "-n", this.name);
    const results = await Promise.all([skein("ps"), skein("logs", "--tail=20")]);
    return results.map(({ stdout, stderr }) => stdout + stderr).join("\n");
  }

  /** Repeats an attempt until it does not throw. A timeout shows its last error, and the logs. */
  async #retry<T>(what: string, attempt: () => Promise<T>): Promise<T> {
    let lastError: unknown;
    const succeeds = async () => {
      try {
        return { result: await attempt() };
      } catch (error) {
        lastError = error;
        return undefined;
      }
    };
    const describe = async () => `${lastError}\n${await this.#describe()}`;
    const options = { timeoutMs, pollMs, describe };
    return (await until(`${this.name}: ${what}`, succeeds, options)).result;
  }
}
